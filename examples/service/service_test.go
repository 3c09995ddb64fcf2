package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/memberlisttest"
)

// keys is the number of keys that the tests request.
const keys = 100

// instances are three running instances of the service: a, b and c.
type instances struct {
	t       *testing.T
	network *memberlisttest.Network
	caches  map[string]*cache
	loads   atomic.Int32 // number of values that the instances have loaded from the data source
}

// start starts the instances in a synctest bubble. It calls f when they are
// ready.
func start(t *testing.T, f func(s *instances)) {
	synctest.Test(t, func(t *testing.T) {
		s := &instances{t: t, network: memberlisttest.NewNetwork(t, memberlisttest.WithSeed(1)), caches: make(map[string]*cache)}
		names := []string{"a", "b", "c"}
		for _, name := range names {
			var err error
			node := cluster.New(s.network.Config(name), cluster.Options{Seeds: discover.Static(s.network.Addr("a"))})
			s.caches[name], err = newCache(node, s.load)
			if err != nil {
				t.Fatal(err)
			}
			if err := node.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { node.Close() })
		}
		time.Sleep(time.Second) // until each instance knows that the others answer queries
		f(s)
	})
}

// load replaces the data source, and counts the loaded values.
func (s *instances) load(_ context.Context, key string) (string, error) {
	s.loads.Add(1)
	return "value of " + key, nil
}

// request requests all keys from each of the given instances. It returns how
// many values the instances have loaded from the data source for these
// requests.
func (s *instances) request(names ...string) (loads int) {
	s.t.Helper()
	before := s.loads.Load()
	for i := range keys {
		for _, name := range names {
			w := httptest.NewRecorder()
			handler(s.caches[name]).ServeHTTP(w, httptest.NewRequest("GET", fmt.Sprint("/items/", i), nil))
			if want := fmt.Sprintf("value of %d\n", i); w.Code != 200 || w.Body.String() != want {
				s.t.Fatalf("%s answers %d %q, want %q", name, w.Code, w.Body, want)
			}
		}
	}
	return int(s.loads.Load() - before)
}

// Each value is loaded and cached by one instance. The other instances request
// it from there, so it must be loaded only once.
func TestCacheIsShared(t *testing.T) {
	start(t, func(s *instances) {
		if n := s.request("a", "b", "c"); n != keys {
			t.Errorf("%d keys were loaded %d times", keys, n)
		}
		for name, c := range s.caches {
			if n := len(c.items); n < keys/6 || n > keys*3/5 { // about a third is expected
				t.Errorf("%s caches %d of %d keys", name, n, keys)
			}
		}
		if n := s.request("a", "b", "c"); n != 0 {
			t.Errorf("%d cached keys were loaded again", n)
		}
		time.Sleep(maxAge) // all cached values expire
		if n := s.request("a"); n != keys {
			t.Errorf("%d of %d old keys were loaded again", n, keys)
		}
	})
}

// During a partition, each side must load every value itself. After the
// partition, each value must be loaded by only one instance, as before.
func TestPartition(t *testing.T) {
	start(t, func(s *instances) {
		s.request("a", "b", "c")
		s.network.Partition([]string{"a", "b"}, []string{"c"})
		s.request("a", "c")     // must succeed although the partition is not detected yet
		time.Sleep(time.Minute) // the partition is detected, and all cached values expire
		if n := s.request("a", "b", "c"); n != 2*keys {
			t.Errorf("the two sides have loaded %d keys %d times", keys, n)
		}
		s.network.Heal()
		time.Sleep(2 * maxAge)
		if n := s.request("a", "b", "c"); n != keys {
			t.Errorf("after the partition, %d keys were loaded %d times", keys, n)
		}
	})
}

// When instance c drains, the others must load only the values that c has
// cached.
func TestDrain(t *testing.T) {
	start(t, func(s *instances) {
		s.request("a")
		moved := len(s.caches["c"].items)
		if err := s.caches["c"].node.Drain(s.t.Context()); err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		if n := s.request("a", "b"); n != moved {
			t.Errorf("%d keys were loaded after the owner of %d has drained", n, moved)
		}
		if took := time.Since(begun); took > 100*time.Millisecond {
			t.Errorf("the requests took %v: they must not wait for an instance that has drained", took)
		}
		if n := s.request("c"); n != 0 { // c completes its HTTP requests
			t.Errorf("%d keys were loaded again", n)
		}
	})
}

// TestManifest checks the command-line arguments in kubernetes.yaml. They must
// be valid, and match the ports and names in the rest of the file.
func TestManifest(t *testing.T) {
	text := readText(t, "kubernetes.yaml")
	line := regexp.MustCompile(`(?m)^ +args: (\[.*\])$`).FindStringSubmatch(text)
	var args []string
	if line == nil || json.Unmarshal([]byte(line[1]), &args) != nil {
		t.Fatalf("no arguments: %s", line)
	}
	s := settings{conf: memberlist.DefaultLANConfig()}
	if err := s.parse(args); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(s.conf.Label, "$(NAMESPACE)") {
		t.Errorf("the label %q is the same in all namespaces", s.conf.Label)
	}
	seeds, err := s.seeds(t.Context())
	if err != nil || len(seeds) != 1 {
		t.Fatalf("seeds %v, %v", seeds, err)
	}
	for _, want := range []string{
		"publishNotReadyAddresses: true", "  name: " + seeds[0] + "\n", "serviceName: " + seeds[0] + "\n",
		"{name: http, containerPort: " + strings.TrimPrefix(s.serviceAddr, ":") + "}",
		"{name: admin, containerPort: " + strings.TrimPrefix(s.adminAddr, ":") + "}",
		fmt.Sprintf("{name: gossip-udp, containerPort: %d, protocol: UDP}", s.conf.BindPort),
		fmt.Sprintf("{name: gossip-tcp, containerPort: %d}", s.conf.BindPort),
		"httpGet: {path: /ready, port: admin}",
		"- name: " + keyVariable + "\n", "fieldPath: metadata.namespace",
		"podManagementPolicy: Parallel", "unhealthyPodEvictionPolicy: AlwaysAllow",
		// The level "restricted" of the Pod Security Standards requires these.
		"runAsNonRoot: true", "seccompProfile: {type: RuntimeDefault}", "allowPrivilegeEscalation: false", "capabilities: {drop: [ALL]}",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the manifest does not contain %q", want)
		}
	}
}

// readText returns the content of a file, with the line ends of Unix.
func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

func TestImageHasUserOfManifest(t *testing.T) {
	user := regexp.MustCompile(`runAsUser: (\d+)`).FindStringSubmatch(readText(t, "kubernetes.yaml"))
	if user == nil || !strings.Contains(readText(t, "Dockerfile"), "\nUSER "+user[1]+":") {
		t.Errorf("the image does not have the pod's user: %q", user)
	}
}

// The manual creates key files in the directory from which the image is built.
func TestKeysStayOutOfImage(t *testing.T) {
	if !slices.Contains(strings.Fields(readText(t, "Dockerfile.dockerignore")), "**/*.key") {
		t.Error("Dockerfile.dockerignore does not exclude **/*.key")
	}
}

// While docs/deploy.md replaces the key, pods with the secret of one step run
// beside pods with that of the next one.
func TestKeyIsReplacedByUpdates(t *testing.T) {
	const oldKey, newKey = "MDEyMzQ1Njc4OWFiY2RlZg==\n", "ZmVkY2JhOTg3NjU0MzIxMA==\n"
	secrets := []string{oldKey, oldKey + newKey, newKey + oldKey, newKey}
	synctest.Test(t, func(t *testing.T) {
		network := memberlisttest.NewNetwork(t, memberlisttest.WithSeed(1))
		var previous *memberlist.Memberlist
		for step, secret := range secrets {
			s := settings{conf: network.Config(fmt.Sprint("step-", step))}
			if err := s.setKeys(secret); err != nil {
				t.Fatal(err)
			}
			list, err := memberlist.Create(s.conf)
			if err != nil {
				t.Fatal(err)
			}
			defer list.Shutdown()
			if previous != nil {
				if _, err := list.Join([]string{previous.LocalNode().Address()}); err != nil {
					t.Errorf("step %d: %v", step, err)
				}
				previous.Shutdown()
			}
			previous = list
		}
	})
}

func TestKeyFromEnvironment(t *testing.T) {
	s := settings{conf: memberlist.DefaultLANConfig()}
	if err := s.setKeys("MDEyMzQ1Njc4OWFiY2RlZg==\n"); err != nil || !s.conf.EncryptionEnabled() {
		t.Errorf("a key as keygen stores it: %v", err)
	}
	if err := s.setKeys("secret"); err == nil || !strings.Contains(err.Error(), keyVariable) {
		t.Errorf("no key: %v", err)
	}
}
