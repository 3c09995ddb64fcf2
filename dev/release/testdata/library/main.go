// This program starts two nodes, and inspects them with their status page and
// with the command memberlist, whose path is its argument.
package main

import (
	"log"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/status"

	// The other packages only have to compile, with what the module contains.
	_ "github.com/memberlist/memberlist/armonmetrics"
	_ "github.com/memberlist/memberlist/cluster"
	_ "github.com/memberlist/memberlist/discover"
	_ "github.com/memberlist/memberlist/memberlisttest"
	_ "github.com/memberlist/memberlist/tcptransport"
)

func main() {
	first, second := start("first"), start("second")
	if _, err := second.Join([]string{first.LocalNode().Address()}); err != nil {
		log.Fatal(err)
	}
	page := httptest.NewServer(status.Handler(second))
	for _, target := range []string{second.LocalNode().Address(), page.URL} {
		out, err := exec.Command(os.Args[1], "members", target).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "first") {
			log.Fatalf("memberlist members %s does not list the first node: %v\n%s", target, err, out)
		}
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
