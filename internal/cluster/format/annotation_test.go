package format

import (
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/cluster/entries"
)

func TestAnnotation(t *testing.T) {
	var r Restorer
	write := func(annotation Annotation, want string) {
		t.Helper()
		written := []Digest{{Space: entries.Ref{ID: 5}, Forgotten: 9}}
		if err := r.Add(Recorder{}.Origin(Age{Origin: 7}, 0, written, annotation)); err != nil {
			t.Fatal(err)
		}
		if r.Annotation != want || r.Age.Origin != 7 || len(r.Forgotten) != 1 || r.Forgotten[5] != 9 {
			t.Fatalf("the annotation is %.40q, want %.40q; origin %d, forgotten %v", r.Annotation, want, r.Age.Origin, r.Forgotten)
		}
	}
	for _, data := range []string{"a", "\x00", "\x00\x00\xff1234", "12345678", strings.Repeat("\xff", MaxAnnotation)} {
		write(Annotation{Data: data}, data)
		write(Annotation{Data: data, IsKnown: true}, data)
	}
	write(Annotation{}, "") // as a release without annotations does
}
