package compare

import (
	"reflect"
	"testing"

	reference "github.com/hashicorp/memberlist"

	"github.com/memberlist/memberlist"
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
