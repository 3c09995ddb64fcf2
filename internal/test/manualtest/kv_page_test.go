package manualtest

// This file has the code of docs/cluster/kv.md, as it stands there.

import (
	"context"
	"crypto/rand"
	"errors"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/memberlisttest"
)

// countRun returns 1, and a higher number each time that the program runs again.
func countRun(ctx context.Context, conf *memberlist.Config) (int, error) {
	conf.BindAddr = "127.0.0.1" // no other host can join
	node := cluster.New(conf, cluster.Options{Dir: "data"})
	stats := cluster.OpenKV[int](node, "stats", cluster.KVOptions{}) // before Start
	if err := node.Start(ctx); err != nil {
		return 0, err
	}
	defer node.Close()
	runs, err := stats.Upsert(ctx, "runs", func(item *cluster.Item[int]) error {
		item.Value++ // runs again after a conflict
		return nil
	})
	return runs.Value, err
}

type session struct {
	Cart []string
}

// logIn returns the token for the cookie. It begins with the user's escaped name.
func logIn(ctx context.Context, sessions *cluster.KV[session], user string) (string, error) {
	token := url.PathEscape(user) + "/" + rand.Text() // crypto/rand
	_, err := sessions.Create(ctx, token, session{}, 30*time.Minute)
	return token, err
}

// addToCart returns ErrNotFound if the user is not logged in.
func addToCart(ctx context.Context, sessions *cluster.KV[session], token, product string) error {
	if _, err := sessions.Touch(ctx, token, 30*time.Minute); err != nil { // in each request
		return err
	}
	_, err := sessions.Update(ctx, token, func(s session) (session, error) {
		s.Cart = append(s.Cart, product)
		return s, nil
	})
	return err
}

// logOutEverywhere deletes a user's sessions. After an error, call it again.
func logOutEverywhere(ctx context.Context, sessions *cluster.KV[session], user string) error {
	for token, err := range sessions.Keys(ctx, url.PathEscape(user)+"/", "") {
		if err == nil {
			err = sessions.Delete(ctx, token)
		}
		for errors.Is(err, cluster.ErrUncertain) { // the next listing might omit the key
			err = sessions.Delete(ctx, token)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// payOnce calls pay at most once a day for each key, and gives retries the same receipt.
func payOnce(ctx context.Context, receipts *cluster.KV[string], key string, pay func() (string, error)) (string, error) {
	ctx = context.WithoutCancel(ctx) // finish even if the client hangs up
	claim, err := receipts.Create(ctx, key, "", 24*time.Hour)
	if errors.Is(err, cluster.ErrConflict) && claim.Value != "" {
		return claim.Value, nil
	} else if err != nil {
		return "", err // ErrConflict: there is no receipt yet, so answer 409
	}
	receipt, err := pay()
	if err != nil {
		return "", err
	}
	_, err = receipts.Put(ctx, key, receipt, 24*time.Hour)
	return receipt, err
}

// admit allows each user 100 requests in a fixed window of a minute.
func admit(ctx context.Context, quotas *cluster.Counters, user string) (retryAfter time.Duration, err error) {
	used, err := quotas.AddUpTo(ctx, user, 1, 100, time.Minute)
	if errors.Is(err, cluster.ErrLimit) {
		return used.TTL, err // answer 429
	}
	return 0, err
}

// nightly runs a job once a day, after midnight UTC. Call it each minute on all members.
func nightly(ctx context.Context, locks *cluster.Locks, days *cluster.KV[string], job func(context.Context) error) error {
	return locks.Do(ctx, "nightly", func(ctx context.Context, token uint64) error {
		today := time.Now().UTC().Format(time.DateOnly)
		last, err := days.Get(ctx, "nightly")
		if err != nil && !errors.Is(err, cluster.ErrNotFound) || last.Value >= today {
			return err
		}
		if err := job(ctx); err != nil { // it must stop when ctx is canceled
			return err
		}
		_, err = days.Put(ctx, "nightly", today, 0)
		return err
	})
}

func TestCounterSurvivesLostHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, voters := memberlisttest.NewNetwork(t), []string{"a", "b", "c"}
		seeds := discover.Static(network.Addr("a"), network.Addr("b"))
		orders := make(map[string]*cluster.Counters)
		for _, name := range voters {
			node := cluster.New(network.Config(name), cluster.Options{Seeds: seeds, Dir: t.TempDir()})
			orders[name] = cluster.OpenCounters(node, "orders", cluster.KVOptions{Voters: voters})
			if err := node.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			defer node.Close()
		}
		if _, err := orders["a"].Add(t.Context(), "tea", 1, 0); err != nil {
			t.Fatal(err)
		}
		network.Partition([]string{"a"})
		if tea, err := orders["b"].Get(t.Context(), "tea"); tea.Value != 1 {
			t.Errorf("b counts %d orders: %v", tea.Value, err)
		}
	})
}
