// Program uses the whole API of memberlist. It imports
// github.com/hashicorp/memberlist, and must print the same lines with each
// implementation of this path. It exits with 1 if an expected event does not
// happen.
package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
)

func main() {
	for _, part := range []struct {
		name string
		run  func()
	}{
		{"helpers", helpers},
		{"errors", errorWords},
		{"queue", queue},
		{"delegates", delegates},
		{"the mock network", mocked},
		{"messages", messages},
		{"a name conflict", conflict},
		{"vetoes", vetoes},
		{"label and keyring on loopback", secured},
		{"custom transports", transports},
	} {
		fmt.Println("==", part.name)
		part.run()
	}
}

// check ends the program unless err is nil.
func check(what string, err error) {
	if err != nil {
		fmt.Printf("%s: %v\n", what, err)
		os.Exit(1)
	}
}

// eventually waits until a condition is true, and then prints its description.
func eventually(what string, ok func() bool) {
	for end := time.Now().Add(20 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			fmt.Println("not within 20 s:", what)
			os.Exit(1)
		}
	}
	fmt.Println(what)
}

// patiently calls a method that waits until a broadcast has been sent. With
// some implementations it may return a timeout too early, although the
// broadcast is sent.
func patiently(what string, call func(time.Duration) error) {
	if err := call(2 * time.Second); err != nil && !strings.Contains(err.Error(), "timeout") {
		check(what, err)
	}
}

// names returns the sorted names of a node's members.
func names(m *memberlist.Memberlist) string {
	var all []string
	for _, n := range m.Members() {
		all = append(all, n.Name)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// meta returns the metadata of a member in the table of m.
func meta(m *memberlist.Memberlist, name string) string {
	for _, n := range m.Members() {
		if n.Name == name {
			return string(n.Meta)
		}
	}
	return "no such member"
}

// join makes m join to.
func join(m, to *memberlist.Memberlist) {
	n, err := m.Join([]string{to.LocalNode().Name + "/" + to.LocalNode().Address()})
	check("join", err)
	fmt.Println(m.LocalNode().Name, "reaches", n)
}
