package main

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
)

// errorWords checks the words by which programs recognize errors.
func errorWords() {
	createErrors()
	keyringErrors()
	joinErrors()
	timeoutErrors()
}

// wantWords ends the program unless the text of err contains all the words.
func wantWords(what string, err error, words ...string) {
	for _, w := range words {
		if err == nil || !strings.Contains(err.Error(), w) {
			fmt.Printf("%s: %q is missing in the error: %v\n", what, w, err)
			os.Exit(1)
		}
	}
	fmt.Println("has the known words:", what)
}

// slowNodes counts the calls of createSlow, for unique names.
var slowNodes int

// createSlow creates a node on loopback that rarely sends packets.
func createSlow(change func(*memberlist.Config)) (*memberlist.Memberlist, error) {
	slowNodes++
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.LogOutput = fmt.Sprint("slow", slowNodes), io.Discard
	conf.BindAddr, conf.BindPort, conf.AdvertisePort = "127.0.0.1", 0, 0
	conf.GossipInterval, conf.ProbeInterval = time.Minute, time.Minute
	change(conf)
	return memberlist.Create(conf)
}

// startSlow is createSlow with a key of 16 equal bytes. 0 means no key.
func startSlow(key byte) *memberlist.Memberlist {
	m, err := createSlow(func(c *memberlist.Config) {
		if key != 0 {
			c.SecretKey = bytes.Repeat([]byte{key}, 16)
		}
	})
	check("create", err)
	return m
}

func createErrors() {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	check("listen", err)
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	check("listen", err)
	defer udp.Close()
	tcpPort, udpPort := tcp.Addr().(*net.TCPAddr).Port, udp.LocalAddr().(*net.UDPAddr).Port
	const transport = "could not set up network transport: failed to obtain an address: "

	for _, c := range []struct {
		what   string
		change func(*memberlist.Config)
		words  []string
	}{
		{"low version", func(c *memberlist.Config) { c.ProtocolVersion = 0 },
			[]string{"protocol version '0' too low. Must be in range: [1, 5]"}},
		{"high version", func(c *memberlist.Config) { c.ProtocolVersion = 9 },
			[]string{"protocol version '9' too high. Must be in range: [1, 5]"}},
		{"two logs", func(c *memberlist.Config) { c.Logger = log.Default() },
			[]string{"cannot specify both LogOutput and Logger"}},
		{"long label", func(c *memberlist.Config) { c.Label = strings.Repeat("x", 256) },
			[]string{`could not use "xxx`, `xxx" as a label: too long`}},
		{"short key", func(c *memberlist.Config) { c.SecretKey = []byte("abc") },
			[]string{"key size must be 16, 24 or 32 bytes"}},
		{"TCP port in use", func(c *memberlist.Config) { c.BindPort = tcpPort },
			[]string{transport + fmt.Sprint(`failed to start TCP listener on "127.0.0.1" port `, tcpPort), "address already in use"}},
		{"UDP port in use", func(c *memberlist.Config) { c.BindPort = udpPort },
			[]string{transport + fmt.Sprint(`failed to start UDP listener on "127.0.0.1" port `, udpPort), "address already in use"}},
		{"invalid port", func(c *memberlist.Config) { c.BindPort = 99999 },
			[]string{transport + `failed to start TCP listener on "127.0.0.1" port 99999`}},
		{"invalid address to advertise", func(c *memberlist.Config) { c.AdvertiseAddr = "no address" },
			[]string{"failed to get final advertise address", `failed to parse advertise address "no address"`}},
	} {
		_, err := createSlow(c.change)
		wantWords(c.what, err, c.words...)
	}
	_, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{})
	wantWords("no bind address", err, "at least one bind address is required")
}

func keyringErrors() {
	primary, other := bytes.Repeat([]byte{1}, 16), bytes.Repeat([]byte{2}, 16)
	_, err := memberlist.NewKeyring([][]byte{other}, nil)
	wantWords("no primary key", err, "empty primary key not allowed")
	ring, err := memberlist.NewKeyring(nil, primary)
	check("keyring", err)
	wantWords("add a short key", ring.AddKey([]byte("abc")), "key size must be 16, 24 or 32 bytes")
	wantWords("use an unknown key", ring.UseKey(other), "requested key is not in the keyring")
	wantWords("remove the primary key", ring.RemoveKey(primary), "removing the primary key is not allowed")
}

func joinErrors() {
	for _, c := range []struct {
		ours, theirs byte // keys
		words        string
	}{
		{1, 2, "no installed keys could decrypt the message"},
		{1, 0, "encryption is configured but remote state is not encrypted"},
		{0, 1, "remote state is encrypted and encryption is not configured"},
	} {
		m, other := startSlow(c.ours), startSlow(c.theirs)
		addr := other.LocalNode().Address()
		_, err := m.Join([]string{addr})
		wantWords(fmt.Sprint("keys ", c.ours, c.theirs), err, "failed to join "+addr, c.words)
		check("shutdown", other.Shutdown())
		check("shutdown", m.Shutdown())
	}

	m, err := createSlow(func(c *memberlist.Config) { c.RequireNodeNames = true })
	check("create", err)
	_, err = m.Join([]string{"127.0.0.1:99999"})
	wantWords("invalid address", err, "failed to resolve 127.0.0.1:99999")
	_, err = m.Join([]string{m.LocalNode().Address()})
	wantWords("no node name", err, "node names are required by configuration but one was not provided")
	check("shutdown", m.Shutdown())
}

func timeoutErrors() {
	m, gone := startSlow(0), startSlow(0)
	_, err := m.Join([]string{gone.LocalNode().Address()})
	check("join", err)
	check("shutdown", gone.Shutdown())
	wantWords("timeout of UpdateNode", m.UpdateNode(20*time.Millisecond), "timeout waiting for update broadcast")
	wantWords("timeout of Leave", m.Leave(20*time.Millisecond), "timeout waiting for leave broadcast")
	check("shutdown", m.Shutdown())
}
