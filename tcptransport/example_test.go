package tcptransport_test

import (
	"fmt"
	"io"
	"log"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/tcptransport"
)

// Two nodes form a cluster without UDP. For TLS, also set CertFile, KeyFile and
// CAFile.
func ExampleNew() {
	start := func(name string) *memberlist.Memberlist {
		transport, err := tcptransport.New(tcptransport.Config{BindAddr: "127.0.0.1"}) // a free port
		if err != nil {
			log.Fatal(err)
		}
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.Transport, conf.LogOutput = name, transport, io.Discard
		list, err := memberlist.Create(conf)
		if err != nil {
			log.Fatal(err)
		}
		return list
	}
	a, b := start("a"), start("b")
	defer a.Shutdown() // also shuts the transport down
	defer b.Shutdown()

	if _, err := b.Join([]string{a.LocalNode().Address()}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(b.NumMembers(), "members")
	// Output: 2 members
}
