// This program knows only hashicorp/memberlist, and starts two nodes with it.
package main

import (
	"log"
	"reflect"

	"github.com/hashicorp/memberlist"
)

func main() {
	if pkg := reflect.TypeFor[memberlist.Config]().PkgPath(); pkg != "github.com/memberlist/memberlist" {
		log.Fatalf("the program runs with %s", pkg)
	}
	a, b := start("a"), start("b")
	if _, err := b.Join([]string{a.LocalNode().Address()}); err != nil {
		log.Fatal(err)
	}
	if n := b.NumMembers(); n != 2 {
		log.Fatalf("%d members, want 2", n)
	}
}

func start(name string) *memberlist.Memberlist {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort = name, "127.0.0.1", 0
	list, err := memberlist.Create(conf)
	if err != nil {
		log.Fatal(err)
	}
	return list
}
