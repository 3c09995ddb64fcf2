// This program collects the metrics of a node.
package main

import (
	"log"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/promcollector"
)

func main() {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort = "a", "127.0.0.1", 0
	list, err := memberlist.Create(conf)
	if err != nil {
		log.Fatal(err)
	}
	prometheus.MustRegister(promcollector.New(list))
	families, err := prometheus.DefaultGatherer.Gather()
	if err != nil {
		log.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() == "memberlist_members" {
			return
		}
	}
	log.Fatal("the metric memberlist_members is missing")
}
