package compare

import (
	"reflect"
	"regexp"
	"slices"
	"testing"

	reference "github.com/hashicorp/memberlist"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/textfile"
)

// Programs read the defaults: dskit sizes a channel for each of its keys by
// HandoffQueueDepth.
func TestDefaultsEqualTheReference(t *testing.T) {
	for name, pair := range map[string][2]any{
		"LAN":   {memberlist.DefaultLANConfig(), reference.DefaultLANConfig()},
		"WAN":   {memberlist.DefaultWANConfig(), reference.DefaultWANConfig()},
		"Local": {memberlist.DefaultLocalConfig(), reference.DefaultLocalConfig()},
	} {
		ours, theirs := reflect.ValueOf(pair[0]).Elem(), reflect.ValueOf(pair[1]).Elem()
		for field, want := range theirs.Fields() {
			if !field.IsExported() {
				continue
			}
			got := ours.FieldByName(field.Name)
			bothZero := got.IsZero() && want.IsZero() // their types may differ
			if !bothZero && !reflect.DeepEqual(got.Interface(), want.Interface()) {
				t.Errorf("Default%sConfig has %s = %v, and the reference %v", name, field.Name, got, want)
			}
		}
	}
}

func TestConfigCommentListsTheAdditionalFields(t *testing.T) {
	var want []string
	for field := range reflect.TypeFor[memberlist.Config]().Fields() {
		if _, isShared := reflect.TypeFor[reference.Config]().FieldByName(field.Name); !isShared {
			want = append(want, field.Name)
		}
	}
	slices.Sort(want)
	source, err := textfile.Read("../../config.go")
	if err != nil {
		t.Fatal(err)
	}
	sentence := regexp.MustCompile(`lacks these fields[^.]*`).FindString(string(source))
	if got := regexp.MustCompile(`\b[A-Z]\w+`).FindAllString(sentence, -1); !slices.Equal(got, want) {
		t.Errorf("the comment of Config lists %v, but the reference lacks %v", got, want)
	}
}
