package main

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"
)

// filter selects members. Its zero value selects all.
type filter struct {
	states string // separated by commas
	name   string // a pattern for matchName
	meta   string // part of the metadata or the tags
}

// validate returns an error if a state does not exist, or the pattern is
// malformed.
func (f filter) validate() error {
	states := []string{"alive", "suspect", "dead", "left"}
	for _, state := range f.list() {
		if !slices.Contains(states, state) {
			return fmt.Errorf("-state %.100s: the states are %s", redact(f.states), strings.Join(states, ", "))
		}
	}
	if _, err := matchName(f.name, ""); err != nil {
		return fmt.Errorf("-name %.100s: %w", redact(f.name), err)
	}
	return nil
}

// list returns the selected states, or nil for all.
func (f filter) list() []string {
	return strings.FieldsFunc(strings.ToLower(f.states), func(r rune) bool { return r == ',' || r == ' ' })
}

// apply removes the members that are not selected.
func (f filter) apply(rows []row) []row {
	return slices.DeleteFunc(rows, func(m row) bool { return !f.matches(&m) })
}

// hides reports whether a member is the visitor of an earlier call that nobody has
// asked for. After a script, these would outnumber the real members.
func (f filter) hides(m row) bool {
	return f.states == "" && f.name == "" && m.State == "left" && visitorNames.MatchString(m.Name)
}

// matches reports whether a member is selected.
func (f filter) matches(m *row) bool {
	states := f.list()
	hasName, _ := matchName(f.name, m.Name) // validate has checked the pattern
	hasMeta := bytes.Contains(m.Meta, []byte(f.meta)) || strings.Contains(m.MetaText, f.meta) || strings.Contains(tagsText(m.Tags), f.meta)
	return (f.name == "" || hasName) && hasMeta && (len(states) == 0 || slices.Contains(states, m.State))
}

// matchName is path.Match, except that a slash is an ordinary character.
func matchName(pattern, name string) (bool, error) {
	noSlash := strings.NewReplacer("/", "\x00")
	return path.Match(noSlash.Replace(pattern), noSlash.Replace(name))
}
