package manualtest

// This file has the functions of docs/members.md, as they stand there.

import (
	"context"
	"errors"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
)

func start(ctx context.Context, conf *memberlist.Config, seeds discover.Source) (*memberlist.Memberlist, error) {
	conf.Label = "shop-production"
	list, err := memberlist.Create(conf)
	if err != nil {
		return nil, err
	}
	go discover.Run(context.Background(), list, seeds) // such as discover.Static("10.0.0.1", "10.0.0.2")
	if err := list.WaitReady(ctx); err != nil {
		return nil, errors.Join(err, list.Leave(5*time.Second), list.Shutdown())
	}
	return list, nil // serve requests only afterwards
}

func join(list *memberlist.Memberlist, seeds []string) error {
	_, err := list.Join(seeds)
	go discover.Run(context.Background(), list, discover.Static(seeds...)) // even if Join has failed
	return err
}
