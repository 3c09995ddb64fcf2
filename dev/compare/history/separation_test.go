package history

import "testing"

// The processes a and b list each other, and so do x and y. z is alone.
func TestWhichSplitsAreExcused(t *testing.T) {
	a, b, x, y, z := &Process{Host: 1}, &Process{Host: 2}, &Process{Name: "x", Host: 3}, &Process{Host: 4}, &Process{Host: 5}
	lose := func(v *view, peak int, remembered *Process) {
		v.failed, v.peak = 2, peak
		if remembered != nil {
			v.remembered = []*Process{remembered}
		}
	}
	for _, test := range []struct {
		name   string
		change func(map[*Process]*view)
		other  *Process
		apart  bool
	}{
		{"one group", func(map[*Process]*view) {}, b, false},
		{"strangers", func(map[*Process]*view) {}, y, true},
		{"a lone stranger", func(map[*Process]*view) {}, z, true},
		{"still listed", func(v map[*Process]*view) { v[x].listed = append(v[x].listed, b) }, y, false},
		{"restarted alone", func(v map[*Process]*view) { v[b].remembered = []*Process{z} }, z, false},
		{"restarted in a group", func(v map[*Process]*view) { v[b].remembered = []*Process{x} }, y, true},
		{"two have restarted", func(v map[*Process]*view) { v[b].remembered = []*Process{x, y} }, y, false},
		{"partition", func(v map[*Process]*view) { v[b].remembered, v[x].remembered = []*Process{x}, []*Process{b} }, y, false},
		{"discover.Run", func(v map[*Process]*view) { v[b].joins = true }, y, false},
		{"half are lost", func(v map[*Process]*view) { lose(v[b], 4, nil) }, y, true},
		{"half are lost, and the seed is alone", func(v map[*Process]*view) { lose(v[b], 4, nil); v[b].Contacts = []Host{x.Host, z.Host} }, z, false},
		{"half are lost, and one is back", func(v map[*Process]*view) { lose(v[b], 4, y) }, y, false},
		{"half are lost, and one is back at the seed", func(v map[*Process]*view) { lose(v[b], 4, &Process{Name: x.Name}) }, y, false},
		{"half were replaced, and one is back", func(v map[*Process]*view) { lose(v[b], 2, y) }, y, true},
	} {
		b.Contacts = []Host{x.Host}
		var all []*view
		views := make(map[*Process]*view)
		for _, listed := range [][]*Process{{a, b}, {x, y}, {z}} {
			for _, p := range listed {
				views[p] = &view{Process: p, listed: listed}
				all = append(all, views[p])
			}
		}
		test.change(views)
		if groups := groupsOf(all); staysApart(groups[a], groups[test.other]) != test.apart {
			t.Errorf("%s: apart is not %v", test.name, test.apart)
		}
	}
}
