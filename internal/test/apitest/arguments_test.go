package apitest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// Names and addresses in arguments of methods have the same effect with spaces
// around them, or the error or text contains them.
func TestTextArguments(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(2)
		m, b := nodes[0], nodes[1].LocalNode()
		fetch := func(addr string) error {
			_, err := FetchMembers(context.Background(), env.Config("f"+addr), addr)
			return err
		}
		send := func(addr string) error { return m.SendToAddress(Address{Addr: addr}, []byte("x")) }
		explain := func(text string) error { return errors.New(m.Explain(text)) }
		_, noMember := m.MembersOf(context.Background(), nil)
		ping := func(name, addr string) error {
			_, err := m.Ping(name, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr)))
			return err
		}
		_, noAddr := m.Ping(b.Name, nil)
		history := func(name string) error { return fmt.Errorf("%v", m.History(name)) }
		for _, tc := range []struct {
			what string
			err  error
			want string // part of the error or explanation; "" for none
		}{
			{"SendToAddress", send(b.Address()), ""},
			{"SendToAddress with spaces", send(" " + b.Address() + "\n"), ""},
			{"SendToAddress with a URL", send("http://" + b.Address()), "http://"},
			{"SendToAddress without an address", send(""), "send to"},
			{"FetchMembers", fetch(b.Address()), ""},
			{"FetchMembers with spaces", fetch(" " + b.Address() + "\n"), ""},
			{"FetchMembers with a URL", fetch("http://" + b.Address()), "omit the scheme"},
			{"MembersOf(nil)", noMember, "no node"},
			{"ForceRemove with a space", m.ForceRemove(b.Name + " "), `"` + b.Name + ` "`},
			{"Ping", ping(b.Name, b.Address()), ""},
			{"Ping with another name", ping("x", b.Address()), "x"},
			{"Ping with another address", ping(b.Name, "127.0.0.1:1"), b.Name},
			{"Ping without an address", noAddr, "no node or address"},
			{"History", history(b.Name), b.Name + " joined"},
			{"History with a line end", history(b.Name + "\n"), b.Name + " joined"},
			{"History of all members", history(""), b.Name + " joined"},
			{"History of an unknown member", history("x"), "[]"},
			{"Explain", explain(b.Name), b.Name + " has been alive"},
			{"Explain with a line end", explain(b.Name + "\n"), b.Name + " has been alive"},
			{"Explain with an address", explain(" " + b.Address()), b.Name + " has been alive"},
		} {
			if (tc.err == nil) != (tc.want == "") || tc.err != nil && !strings.Contains(tc.err.Error(), tc.want) {
				t.Errorf("%s: got %v, want %q", tc.what, tc.err, tc.want)
			}
		}
	})
}
