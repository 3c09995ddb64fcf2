package entries

// Kind says who writes the keys of a Map.
type Kind uint8

// The kinds of maps.
const (
	KindMap       Kind = iota // any member writes any key
	KindMemberMap             // the key is the name of the only member that writes it
	KindTopic                 // entries are messages, which expire after TopicTTL
)

// kindNames are put before the names of maps, so that a map and a topic with
// the same name have different identifiers.
var kindNames = [...]string{"map/", "member/", "topic/"}

// Ref identifies a Map on all members.
type Ref struct {
	Kind Kind
	// Name is empty if only the identifier is known: in records on disk, and in
	// messages about a map that was restored without its name.
	Name string
	ID   uint32 // the hash of kind and name
}

// NewRef returns the Ref of the map with a kind and a name.
func NewRef(kind Kind, name string) Ref { return Ref{kind, name, FNV32(kindNames[kind] + name)} }

// Matches reports whether other, which has the same identifier, can mean the
// local map that r describes.
func (r Ref) Matches(other Ref) bool {
	return other.Name == "" || r.Kind == other.Kind && (r.Name == "" || r.Name == other.Name)
}
