package replica

import "encoding/binary"

// The value of a member in the directory consists of the identifiers of its
// spaces, its profile and its zone. The profile is preceded by profileMark and
// its length, and padded to a multiple of 4 bytes. The zone is preceded by
// zoneMark. Members that do not know a mark take what follows for further
// identifiers, which does no harm.
var (
	profileMark = string(binary.LittleEndian.AppendUint32(nil, fnv32("\x00profile")))
	zoneMark    = string(binary.LittleEndian.AppendUint32(nil, fnv32("\x00zone")))
)

// SetProfile sets and announces the profile of this member: what package cluster
// tells the other members about it.
func (m *Member) SetProfile(t Time, profile string) {
	m.profile = profile
	m.Announce(t)
}

// announcement returns the value of this member in the directory.
func (m *Member) announcement() string {
	b := []byte(m.SpaceIDs())
	if m.profile != "" {
		b = binary.LittleEndian.AppendUint32(append(b, profileMark...), uint32(len(m.profile)))
		b = append(append(b, m.profile...), make([]byte, -len(m.profile)&3)...)
	}
	if m.Zone != "" {
		b = append(append(b, zoneMark...), m.Zone...)
	}
	return string(b)
}

// Announcement returns what a member has announced in the directory. A member
// of 499da43 has no profile.
func (m *Member) Announcement(name string) (zone, profile string, ok bool) {
	value, ok := m.directory.Get(name)
	for s := value.Data; len(s) >= 4; s = s[4:] {
		switch {
		case s[:4] == zoneMark:
			return s[4:], profile, ok
		case s[:4] == profileMark && profile == "" && len(s) >= 8:
			if n := uint64(binary.LittleEndian.Uint32([]byte(s[4:8]))); n <= uint64(len(s)-8) {
				profile = s[8 : 8+n]
			}
		}
	}
	return "", profile, ok
}
