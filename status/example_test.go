package status_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/status"
)

// The page shows a table with data of the application below the members.
func ExampleHandler() {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = "a", new(memberlist.MockNetwork).NewTransport("a"), io.Discard
	list, err := memberlist.Create(conf)
	if err != nil {
		log.Fatal(err)
	}
	defer list.Shutdown()

	jobs := func() any {
		return []map[string]any{{"job": "backup", "runs on": "a"}}
	}
	mux := http.NewServeMux()
	mux.Handle("/debug/members/", status.Handler(list, status.Section{Name: "Jobs", Rows: jobs}))

	// Programs pass mux to http.ListenAndServe, on an address for operators.
	// The node has just started, so it is not ready yet.
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/debug/members/ready", nil))
	fmt.Println(w.Code, w.Body)
	// Output:
	// 503 not ready: this node has just started
}

// The page also shows the maps and topics of package cluster.
func ExampleSharedData() {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = "a", new(memberlist.MockNetwork).NewTransport("a"), io.Discard
	node := cluster.New(conf, cluster.Options{})
	prices := cluster.OpenMap[int](node, "prices")
	if err := node.Start(context.Background()); err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if err := prices.Put("tea", 250); err != nil {
		log.Fatal(err)
	}

	mux := http.NewServeMux()
	mux.Handle("/debug/members/", status.Handler(node.Memberlist(), status.SharedData(node)...))

	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/debug/members/json", nil))
	_, sections, _ := strings.Cut(w.Body.String(), `"name":"Maps and topics",`)
	rows, _, _ := strings.Cut(sections, "}")
	fmt.Println(rows)
	// Output:
	// "rows":[{"kind":"map","name":"prices","keys":1,"bytes":6
}
