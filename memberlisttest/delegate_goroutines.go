package memberlisttest

// This file reads a goroutine dump, to say why a program hangs. Go has no other way
// to ask what a goroutine waits for.

import (
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

var (
	bubbleName      = regexp.MustCompile(`synctest bubble \d+`)
	goroutineHeader = regexp.MustCompile(`^goroutine \d+ \[([^,\]]+)`)
	stackFrame      = regexp.MustCompile(`(?m)^(created by \S+|\S+)(?:\(.*\)| in goroutine \d+)\n\t(.+:\d+)`)

	// foreignFrame matches what is not the program's: the runtime, the functions in
	// which goroutines wait, and this library. The library's own tests are a program.
	foreignFrame = regexp.MustCompile(`^(created by )?((runtime|internal|sync|time|context|testing)[./]|panic$|` +
		`github\.com/memberlist/memberlist(\.|/internal/(core|util)/|/memberlisttest\.))`)
)

// A goroutine is one entry of a dump.
type goroutine struct {
	state  string   // such as "running", "IO wait" or "sleep (durable)"
	frames []string // of the program, the innermost first
}

func dumpGoroutines() string {
	for buf := make([]byte, 1<<20); ; buf = make([]byte, 2*len(buf)) {
		if n := runtime.Stack(buf, true); n < len(buf) {
			return string(buf[:n])
		}
	}
}

// parseGoroutines returns the goroutines of a bubble.
func parseGoroutines(dump, bubble string) (all []goroutine) {
	for entry := range strings.SplitSeq(dump, "\n\n") {
		header, stack, _ := strings.Cut(entry, "\n")
		state := goroutineHeader.FindStringSubmatch(header)
		if state == nil || bubble == "" || bubbleName.FindString(header) != bubble {
			continue
		}
		all = append(all, goroutine{state[1], programFrames(stack)})
	}
	return all
}

// programFrames returns the program's functions in a stack trace, with their lines.
// They include its ChannelEventDelegate, which blocks if nobody receives.
func programFrames(stack string) (frames []string) {
	for _, frame := range stackFrame.FindAllStringSubmatch(stack, -1) {
		if !foreignFrame.MatchString(frame[1]) || strings.Contains(frame[1], "ChannelEventDelegate") {
			frames = append(frames, frame[1]+" at "+frame[2])
		}
	}
	return frames
}

// isDurable reports whether virtual time passes while g waits.
func (g goroutine) isDurable() bool { return strings.HasSuffix(g.state, "(durable)") }

func (g goroutine) waitsForLock() bool { return strings.Contains(g.state, "Mutex.") }

// waitsOutside reports whether only something outside of the bubble can wake g.
func (g goroutine) waitsOutside() bool {
	return slices.Contains([]string{"IO wait", "chan receive", "chan send", "select", "sync.WaitGroup.Wait"}, g.state)
}

// isBusy is also true in a system call, and while the garbage collector holds g up.
func (g goroutine) isBusy() bool { return !g.isDurable() && !g.waitsForLock() && !g.waitsOutside() }

// show describes a few of the program's goroutines for which keep returns true. The
// deepest stacks come first, because a loop that waits for work has a shallow one.
func show(all []goroutine, keep func(goroutine) bool) (texts []string) {
	const maxGoroutines = 2
	deepestFirst := func(a, b goroutine) int { return len(b.frames) - len(a.frames) }
	for _, g := range slices.SortedStableFunc(slices.Values(all), deepestFirst) {
		text := fmt.Sprintf("a goroutine [%s] is in%s", g.state, showFrames(g.frames))
		if keep(g) && len(g.frames) > 0 && len(texts) < maxGoroutines && !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return texts
}

// showFrames shows the innermost frames, and the outermost one.
func showFrames(frames []string) string {
	const inner = 4
	if len(frames) > inner+1 {
		frames = append(frames[:inner:inner], "…", frames[len(frames)-1])
	}
	return "\n    " + strings.Join(frames, "\n    ")
}
