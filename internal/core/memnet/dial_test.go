package memnet

import (
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
)

// twoNodes returns the nodes "client" and "server" of a new network.
func twoNodes() (client, server *Node) {
	n := new(Network)
	return n.Attach("client", &net.TCPAddr{Port: 1}, nil), n.Attach("server", &net.TCPAddr{Port: 2}, nil)
}

// TestShutdownRefusesOpenedStream shuts the server down between the two steps
// of Dial, while its accept loop waits.
func TestShutdownRefusesOpenedStream(t *testing.T) {
	for range 30 { // select chooses at random
		synctest.Test(t, func(t *testing.T) {
			client, server := twoNodes()
			s, err := client.openStream(target{name: "server"}, nil)
			if err != nil {
				t.Fatal(err)
			}
			server.Shutdown()
			go func() {
				select {
				case <-server.Streams():
					t.Error("a stream was delivered after Shutdown")
				case <-t.Context().Done():
				}
			}()
			synctest.Wait()
			if err := client.addToBacklog(s.server, nil); !errors.Is(err, ErrRefused) {
				t.Errorf("the dial returned %v, want %v", err, ErrRefused)
			}
			synctest.Wait()
		})
	}
}

// TestShutdownDuringDials checks that the backlog is empty as soon as one of two
// concurrent calls has returned, and that it stays empty.
func TestShutdownDuringDials(t *testing.T) {
	for i := 0; i < 1000 && !t.Failed(); i++ {
		client, server := twoNodes()
		var dials, shutdowns sync.WaitGroup
		for range 4 {
			dials.Go(func() {
				for err := error(nil); err == nil; {
					_, err = client.Dial("", "server", 0)
				}
			})
		}
		<-server.Streams()
		for range 2 {
			shutdowns.Go(func() {
				server.Shutdown()
				atOnce := len(server.Streams())
				dials.Wait()
				if later := len(server.Streams()); atOnce > 0 || later > 0 {
					t.Errorf("the backlog has %d streams after Shutdown, and %d after the last dial", atOnce, later)
				}
			})
		}
		shutdowns.Wait()
	}
}
