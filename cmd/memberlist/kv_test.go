package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/cluster"
)

func TestCommandsReadKVButDoNotWriteIt(t *testing.T) {
	t.Parallel()
	conf := localConfig("a")
	conf.Label = t.Name()
	node := cluster.New(conf, cluster.Options{})
	defer node.Close()
	quotas := cluster.OpenCounters(node, "quotas", cluster.KVOptions{})
	twin, plain := cluster.OpenKV[string](node, "twin", cluster.KVOptions{}), cluster.OpenMap[string](node, "twin")
	if err := node.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	first, err := quotas.Add(t.Context(), "ann", 7, 0)
	_, notPut := twin.Put(t.Context(), "new", "in the KV", 0)
	if err := errors.Join(err, notPut, plain.Put("old", "in the map")); err != nil {
		t.Fatal(err)
	}
	s := &shop{addr: node.Memberlist().LocalNode().Address()}
	const refusal = `error: "quotas" is a KV`
	for command, want := range map[string]string{
		"maps":                    "quotas kv 1 ",
		"maps quotas":             "\nann a none 7",
		"get quotas ann -json":    `{"key":"ann","value":"7","writer":"a"}`,
		"get twin old":            "in the map",
		"get twin new":            "in the KV",
		"put quotas ann 1":        refusal,
		"put quotas ann 1 -force": refusal,
		"delete quotas ann":       refusal,
	} {
		args := strings.Fields(command)
		if got := s.run(t, args[0], args[1:]...); !strings.Contains(got, want) {
			t.Errorf("%s prints %q, want %q", command, got, want)
		}
	}
	if item, err := quotas.Get(t.Context(), "ann"); item != first || err != nil {
		t.Errorf("got %+v, %v, want %+v", item, err, first)
	}
}
