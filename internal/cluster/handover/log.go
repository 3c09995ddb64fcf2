package handover

// maxLogged limits a changeLog to 32 KiB. The entries of more keys rarely fit
// into a push.
const maxLogged = 4096

// changeLog numbers this member's changes in a space from 1, and remembers the
// keys of the latest ones. The zero value is empty.
type changeLog struct {
	latest uint64
	keys   []uint64 // hashes, one for each change; the last one belongs to latest
	whole  uint64   // the latest change that stands for all keys; may be the next one
}

// add records the change of a key. A full log forgets its older half.
func (l *changeLog) add(keyHash uint64) {
	if len(l.keys) == maxLogged {
		l.trim(l.latest - maxLogged/2)
	}
	l.latest++
	l.keys = append(l.keys, keyHash)
}

// addWhole records a change that stands for all keys.
func (l *changeLog) addWhole() {
	l.latest++
	l.keys, l.whole = nil, l.latest
}

// widenNext makes the next change stand for all keys.
func (l *changeLog) widenNext() { l.whole = l.latest + 1 }

// after returns the keys of the changes after n. ok is false if they are not
// known. The result is valid until the log changes.
func (l *changeLog) after(n uint64) (keys []uint64, ok bool) {
	count := l.latest - n
	if n < l.whole || count > uint64(len(l.keys)) {
		return nil, false
	}
	return l.keys[len(l.keys)-int(count):], true
}

// trim forgets the keys of the changes up to n.
func (l *changeLog) trim(n uint64) {
	switch count := l.latest - n; {
	case count == 0:
		l.keys = nil
	case count < uint64(len(l.keys)):
		l.keys = append(l.keys[:0], l.keys[len(l.keys)-int(count):]...)
	}
}
