package manualtest

// This file has the advice on Join in docs/members.md, as it stands there.

import (
	"context"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
)

func join(list *memberlist.Memberlist, seeds []string) error {
	_, err := list.Join(seeds)
	go discover.Run(context.Background(), list, discover.Static(seeds...)) // even if Join has failed
	return err
}
