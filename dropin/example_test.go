package memberlist_test

import (
	"fmt"
	"io"
	"log"

	"github.com/hashicorp/memberlist"
)

// The source is that of a program for hashicorp/memberlist. Only its go.mod has
// changed.
func Example() {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = "web-1", "127.0.0.1", 0, io.Discard
	list, err := memberlist.Create(conf)
	if err != nil {
		log.Fatal(err)
	}
	defer list.Shutdown()
	fmt.Println(list.Members())
	// Output: [web-1]
}
