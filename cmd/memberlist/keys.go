package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/text"
)

// keys lists or changes the encryption keys of all members, which must use package
// cluster. For that, it joins the cluster for a moment. The arguments are the
// address of a member, a cluster.KeyChange or "rotate", the file with the key, and
// for "rotate" the names of members that will not return.
func keys(ctx context.Context, r *request) error {
	if r.filter != (filter{}) {
		fmt.Fprintln(r.notes, "memberlist: keys ignores -name, -state and -meta: it applies to all members")
	}
	change, key, err := keyArguments(r)
	if err != nil {
		return err
	}
	node, err := joinCluster(ctx, r)
	if err != nil {
		return err
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	var results []cluster.KeyResult
	if change == "rotate" {
		results, err = node.RotateKey(ctx, key, r.args[3:]...)
	} else {
		results, err = node.ChangeKeys(ctx, cluster.KeyChange(change), key)
	}
	return errors.Join(err, printKeys(r, results, node.Memberlist().LocalNode().Name))
}

// keyArguments returns the change, and the key in the file.
func keyArguments(r *request) (change string, key []byte, err error) {
	change = "list"
	if len(r.args) > 1 {
		change = r.args[1]
	}
	needsKey := strings.Contains(" install use remove rotate ", " "+change+" ")
	switch {
	case r.conf.Keyring == nil:
		return "", nil, errors.New("the flag -key-file with the current key of the cluster is missing")
	case !needsKey && change != "list":
		return "", nil, fmt.Errorf("unknown change %.100q: use list, install, use, remove or rotate", change)
	case needsKey && len(r.args) < 3:
		return "", nil, fmt.Errorf("%s needs a file with the key", change)
	case !needsKey && len(r.args) > 2:
		return "", nil, errors.New("list needs no file")
	case !needsKey:
		return change, nil, nil
	}
	ring, err := readKeyring(r.args[2])
	return change, ring.GetPrimaryKey(), err
}

// readKeyring reads the encryption keys in a file.
func readKeyring(file string) (*memberlist.Keyring, error) {
	content, err := text.ReadFile(file)
	if err != nil {
		return nil, err
	}
	ring, err := memberlist.ParseKeyring(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return ring, nil
}

// joinCluster starts a member with a random name.
func joinCluster(ctx context.Context, r *request) (*cluster.Node, error) {
	members, err := r.fetch(ctx) // its errors name the cause
	if err != nil {
		return nil, err
	}
	seed, _, err := r.hostPort()
	if err != nil {
		return nil, err
	}
	conf := r.conf
	conf.Name, conf.LogOutput = "memberlist-keys-"+rand.Text()[:8], io.Discard
	conf.BindPort, conf.AdvertisePort, conf.AdvertiseAddr = 0, 0, localAddr(members)
	node := cluster.New(conf, cluster.Options{Seeds: discover.Static(seed), BootstrapTimeout: r.timeout, MinMembers: 2, Visitor: true})
	return node, node.Start(ctx)
}

// localAddr returns the address from which this host reaches the members, or "".
// It may differ from the one that reaches the seed, such as "localhost".
func localAddr(members []*memberlist.Node) (addr string) {
	for _, m := range members {
		conn, err := net.Dial("udp", m.Address()) // only selects the route
		if err != nil {
			continue
		}
		ip := conn.LocalAddr().(*net.UDPAddr).IP
		conn.Close()
		if addr = ip.String(); !ip.IsLoopback() && m.State == memberlist.StateAlive {
			break
		}
	}
	return addr
}

// memberKeys are the keys of a member in the output of the command keys.
type memberKeys struct {
	Name  string   `json:"name"`
	Keys  []string `json:"keys,omitempty"` // in base64; the first one encrypts
	Error string   `json:"error,omitempty"`
}

// printKeys prints the result of each member except this program, whose result is
// of no interest.
func printKeys(r *request, results []cluster.KeyResult, self string) error {
	members := []memberKeys{}
	for _, result := range results {
		if result.Member == self {
			continue
		}
		m := memberKeys{Name: result.Member}
		if result.Err != nil {
			m.Error = result.Err.Error()
		} else {
			for _, key := range result.Keys {
				m.Keys = append(m.Keys, base64.StdEncoding.EncodeToString(key))
			}
		}
		members = append(members, m)
	}
	if r.json {
		return printJSON(r.out, members)
	}
	for _, m := range members {
		keys := strings.Join(m.Keys, " ")
		if m.Error != "" {
			keys = "error: " + m.Error
		}
		fmt.Fprintf(r.out, "%s\t%s\n", text.Printable(m.Name), text.Printable(keys))
	}
	return nil
}
