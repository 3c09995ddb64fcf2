package memberlist_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-metrics"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/tcptransport"
)

// One key of each valid length. Each is a repeated letter.
var (
	keyA = bytes.Repeat([]byte("A"), 16)
	keyB = bytes.Repeat([]byte("B"), 24)
	keyC = bytes.Repeat([]byte("C"), 32)
)

// keyLetters returns the first letter of each key. The primary key comes first.
func keyLetters(k *Keyring) string {
	var text strings.Builder
	for _, key := range k.GetKeys() {
		text.WriteByte(key[0])
	}
	return text.String()
}

func TestNewKeyring(t *testing.T) {
	short := []byte("short")
	for _, test := range []struct {
		desc    string
		keys    [][]byte
		primary []byte
		want    string // see keyLetters
		fails   bool
	}{
		{"no keys", nil, nil, "", false},
		{"only a primary key", nil, keyA, "A", false},
		{"primary key first", [][]byte{keyB, keyC}, keyA, "ABC", false},
		{"primary key also in keys", [][]byte{keyB, keyA, keyC}, keyA, "ABC", false},
		{"duplicate key", [][]byte{keyB, keyB}, keyA, "AB", false},
		{"no primary key", [][]byte{keyA}, nil, "", true},
		{"primary key of wrong length", [][]byte{keyA}, short, "", true},
		{"other key of wrong length", [][]byte{short}, keyA, "", true},
	} {
		k, err := NewKeyring(test.keys, test.primary)
		if (err != nil) != test.fails {
			t.Errorf("%s: error %v", test.desc, err)
		}
		if err == nil && keyLetters(k) != test.want {
			t.Errorf("%s: got %s, want %s", test.desc, keyLetters(k), test.want)
		}
	}
}

func TestKeyLengths(t *testing.T) {
	for n := range 40 {
		want := n == 16 || n == 24 || n == 32
		if err := ValidateKey(make([]byte, n)); (err == nil) != want {
			t.Errorf("%d bytes: %v", n, err)
		}
	}
}

func TestKeyringChanges(t *testing.T) {
	add := func(key []byte) func(*Keyring) error { return func(k *Keyring) error { return k.AddKey(key) } }
	use := func(key []byte) func(*Keyring) error { return func(k *Keyring) error { return k.UseKey(key) } }
	remove := func(key []byte) func(*Keyring) error { return func(k *Keyring) error { return k.RemoveKey(key) } }
	abc := [][]byte{keyA, keyB, keyC}
	for _, test := range []struct {
		desc  string
		ring  [][]byte
		do    func(*Keyring) error
		want  string // see keyLetters
		fails bool
	}{
		{"add a key", abc[:2], add(keyC), "ABC", false},
		{"add the first key", nil, add(keyB), "B", false},
		{"add a known key", abc, add(keyB), "ABC", false},
		{"add a key of wrong length", abc, add([]byte("short")), "ABC", true},
		{"use another key", abc, use(keyC), "CAB", false},
		{"use the primary key", abc, use(keyA), "ABC", false},
		{"use an unknown key", abc[:2], use(keyC), "AB", true},
		{"use a key of an empty ring", nil, use(keyC), "", true},
		{"use the text of a key", abc, use([]byte(hex.EncodeToString(keyB))), "ABC", true},
		{"remove a key", abc, remove(keyB), "AC", false},
		{"remove the text of a key", abc, remove([]byte(hex.EncodeToString(keyB))), "ABC", true},
		{"remove an unknown key", abc[:2], remove(keyC), "AB", false},
		{"remove the primary key", abc, remove(keyA), "ABC", true},
		{"remove the only key", abc[:1], remove(keyA), "A", true},
		{"remove a key of an empty ring", nil, remove(keyA), "", false},
	} {
		k := new(Keyring)
		for _, key := range test.ring {
			if err := k.AddKey(key); err != nil {
				t.Fatal(err)
			}
		}
		// While the Keyring changes, its node may still read the slice with the
		// old keys. So the change must not modify this slice.
		oldKeys, oldLetters := keysInUse(t, k), keyLetters(k)
		err := test.do(k)
		if (err != nil) != test.fails {
			t.Errorf("%s: error %v", test.desc, err)
		}
		if keyLetters(k) != test.want {
			t.Errorf("%s: got %q, want %q", test.desc, keyLetters(k), test.want)
		}
		if err != nil && strings.ContainsAny(err.Error(), "ABC") {
			t.Errorf("%s: the error may contain a key: %v", test.desc, err)
		}
		var letters strings.Builder
		for _, key := range oldKeys {
			letters.WriteByte(key.Bytes()[0])
		}
		if letters.String() != oldLetters {
			t.Errorf("%s: the slice of keys %q has changed to %q", test.desc, oldLetters, letters.String())
		}
	}
}

// keysInUse returns the slice from which a node with this Keyring reads its keys.
func keysInUse(t *testing.T, k *Keyring) (keys []*wire.Key) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("a", func(c *Config) { c.Keyring, c.Logger, c.LogOutput = k, nil, io.Discard })
		keys = KeysInUse(m)
	})
	return keys
}

func TestEmptyKeyring(t *testing.T) {
	for _, k := range []*Keyring{nil, new(Keyring)} {
		if k.GetPrimaryKey() != nil || len(k.GetKeys()) != 0 {
			t.Errorf("the empty Keyring %v has a key", k)
		}
	}
}

func TestKeyringCopiesKeys(t *testing.T) {
	given := bytes.Clone(keyA)
	k, err := NewKeyring([][]byte{given}, given)
	if err != nil {
		t.Fatal(err)
	}
	clear(given)
	clear(k.GetKeys()[0])
	clear(k.GetPrimaryKey())
	if !bytes.Equal(k.GetPrimaryKey(), keyA) || !bytes.Equal(k.GetKeys()[0], keyA) {
		t.Error("the Keyring shares memory with its callers")
	}
}

func TestKeyringIsNeverPrinted(t *testing.T) {
	secret := []byte("sixteen secrets!")
	k, err := NewKeyring(nil, secret)
	if err != nil {
		t.Fatal(err)
	}
	conf := &Config{Keyring: k}
	var out bytes.Buffer
	for _, log := range []*slog.Logger{
		slog.New(slog.NewTextHandler(&out, nil)),
		slog.New(slog.NewJSONHandler(&out, nil)),
	} {
		log.Info("keys", "ring", k, "config", conf)
	}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%X", "%q", "%d", "% x"} {
		for _, what := range []any{k, conf, *conf, []*Keyring{k}, struct{ ring *Keyring }{k}} {
			fmt.Fprintf(&out, verb, what)
		}
	}
	for _, form := range []string{"%s", "%x", "%X", "% x", "%d", "%v", "%#v"} {
		printed := fmt.Sprintf(form, secret)
		printed = strings.Trim(strings.TrimPrefix(printed, "[]byte"), "[]{}") // so that it is also found inside other brackets
		if strings.Contains(out.String(), printed) {
			t.Errorf("the output contains the key as %q", printed)
		}
	}
}

// secretKeys are three keys whose bytes do not occur in any other text.
var secretKeys = [][]byte{
	[]byte("qZ7#first.secret"), []byte("qZ7#the.second.secret.ok"), []byte("qZ7#this.is.the.third.secret.32b"),
}

// leakedForms searches a text for a key in several forms, for example
// hexadecimal. It returns what it has found. It also finds the first and the
// last eight bytes of the key alone.
func leakedForms(text string, key []byte) (forms []string) {
	for _, half := range [][]byte{key[:8], key[len(key)-8:]} {
		for _, form := range []string{"%s", "%x", "%X", "% x", "%d", "%#v", "%q"} {
			printed := strings.Trim(strings.TrimPrefix(fmt.Sprintf(form, half), "[]byte"), `[]{}"`)
			if strings.Contains(text, printed) {
				forms = append(forms, printed)
			}
		}
	}
	for _, code := range []*base64.Encoding{base64.StdEncoding, base64.URLEncoding, base64.RawStdEncoding} {
		if encoded := code.EncodeToString(key)[:10]; strings.Contains(text, encoded) {
			forms = append(forms, encoded)
		}
	}
	return forms
}

// wantNoKeys checks that a text contains no key.
func wantNoKeys(t *testing.T, where, text string) {
	t.Helper()
	for i, key := range secretKeys {
		for _, form := range leakedForms(text, key) {
			t.Errorf("key %d is in %s as %q", i, where, form)
		}
	}
}

func TestPrintedConfigHasNoKeys(t *testing.T) {
	for _, key := range secretKeys {
		if len(leakedForms(fmt.Sprintf("%v %x %s", key, key, key), key)) < 6 { // three forms of each half
			t.Fatal("leakedForms does not find printed keys")
		}
	}
	ring, err := NewKeyring(secretKeys, secretKeys[1])
	if err != nil {
		t.Fatal(err)
	}
	conf := DefaultLANConfig()
	conf.Name, conf.SecretKey, conf.Keyring = "node", secretKeys[0], ring
	var out bytes.Buffer
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%X", "%q", "%d", "% x", "%#x", "%+q"} {
		for _, what := range []any{conf, *conf, []Config{*conf}, map[string]Config{"a": *conf}, struct{ C Config }{*conf}} {
			fmt.Fprintf(&out, verb, what)
		}
	}
	for _, verb := range []string{"%v", "%+v", "%#v"} { // not %s: for a nested pointer, fmt then prints all fields and ignores Format methods
		fmt.Fprintf(&out, verb, []any{[]*Config{conf}, struct{ C *Config }{conf}})
	}
	for _, to := range []*slog.Logger{slog.New(slog.NewTextHandler(&out, nil)), slog.New(slog.NewJSONHandler(&out, nil))} {
		to.Info("config", "pointer", conf, "value", *conf)
	}
	log.New(&out, "", 0).Println(conf, *conf)
	wantNoKeys(t, "a printed Config", out.String())
	text := fmt.Sprintf("%+v", conf)
	for _, want := range []string{"Name:node", "BindPort:7946", "SecretKey:(16 bytes)"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in %s", want, text)
		}
	}
	if !bytes.Equal(conf.SecretKey, secretKeys[0]) {
		t.Error("printing has changed the Config")
	}
}

// wantHidden prints pointers and their values in all common ways, and checks
// that none shows one of secretKeys.
func wantHidden(t *testing.T, when string, pointers ...any) {
	t.Helper()
	for _, pointer := range pointers {
		for _, what := range []any{pointer, reflect.ValueOf(pointer).Elem().Interface()} {
			for way, text := range printedForms(what) {
				if slices.ContainsFunc(secretKeys, func(key []byte) bool { return leakedForms(text, key) != nil }) {
					t.Errorf("%s, %s of a %T shows a key", when, way, what)
				}
			}
		}
	}
}

// printedForms returns the text of a value for each verb and log handler.
func printedForms(what any) map[string]string {
	var text, json strings.Builder
	slog.New(slog.NewTextHandler(&text, nil)).Info("", "what", what)
	slog.New(slog.NewJSONHandler(&json, nil)).Info("", "what", what)
	forms := map[string]string{"slog's text": text.String(), "slog's JSON": json.String()}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%d", "%x", "%X", "%q"} {
		forms[verb] = fmt.Sprintf(verb, what)
	}
	return forms
}

// Package fmt calls no methods of unexported fields. With a verb such as %s, it
// also follows the pointers in them. The documented exceptions are
// the results of cluster.ListKeys and those of Config.SecretKey.
func TestPrintedTypesHideKeys(t *testing.T) {
	for name, setKey := range map[string]func(*Config){
		"SecretKey": func(conf *Config) { conf.SecretKey = secretKeys[0] },
		"Keyring":   func(conf *Config) { conf.Keyring, _ = NewKeyring(secretKeys[:2], secretKeys[0]) },
	} {
		t.Run("Memberlist with "+name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) { printMemberlist(t, env, setKey) })
		})
		t.Run("cluster with "+name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) { printCluster(t, env, setKey) })
		})
	}
	t.Run("tcptransport", printTLSTransport)
}

func printMemberlist(t *testing.T, env *Env, setKey func(*Config)) {
	var conf *Config
	m := env.Cluster(2, setKey, func(c *Config) { c.Outbox, conf = new(Outbox), c })[1]
	all := []any{m, m.LocalNode(), conf, &conf.SecretKey, conf.Keyring, conf.Outbox, conf.Transport}
	wantHidden(t, "after Join", all...)
	if err := errors.Join(conf.Keyring.AddKey(secretKeys[2]), conf.Keyring.UseKey(secretKeys[2]), m.Shutdown()); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	wantHidden(t, "after UseKey and Shutdown", all...)
}

func printCluster(t *testing.T, env *Env, setKey func(*Config)) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var all []any
	var node *cluster.Node
	var opts cluster.Options
	running := make(chan cluster.Shard, 1)
	for _, name := range []string{"a", "b"} { // b rotates the key, and a answers
		conf := env.Config(name)
		setKey(conf)
		node = cluster.New(conf, opts)
		defer node.Close()
		query, shards := cluster.Query[int, int]{Name: "query"}, cluster.OpenShards(node, "shards", 1, cluster.WithSplitBrain())
		must(query.Handle(node, func(context.Context, string, int) (int, error) { return 0, nil }))
		own := []any{
			node, &query, shards, node.Quorum([]string{"a", "b"}, time.Second), cluster.OpenMap[int](node, "map"),
			cluster.OpenMemberMap[int](node, "member map"), cluster.OpenTopic[int](node, "topic"),
		}
		wantHidden(t, "before Start", own...)
		must(node.Start(t.Context()))
		go shards.Run(t.Context(), func(ctx context.Context, shard cluster.Shard) {
			select {
			case running <- shard:
			default:
			}
			<-ctx.Done()
		})
		all = append(append(all, own...), node.Memberlist(), new(node.Self()))
		opts.Seeds = discover.Static(node.Self().Addr.String())
	}
	all = append(all, new(<-running))
	synctest.Wait()
	wantHidden(t, "after Start", all...)
	_, err := node.RotateKey(t.Context(), secretKeys[2])
	must(err)
	synctest.Wait()
	wantHidden(t, "after RotateKey", all...)
}

func printTLSTransport(t *testing.T) {
	private := ed25519.NewKeyFromSeed(secretKeys[2])
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	key, keyErr := x509.MarshalPKCS8PrivateKey(private) // DER has the seed as it is
	dir := t.TempDir()
	conf := tcptransport.Config{
		BindAddr: "127.0.0.1", CertFile: filepath.Join(dir, "cert"), KeyFile: filepath.Join(dir, "key"), CAFile: filepath.Join(dir, "cert"),
	}
	if err := errors.Join(certErr, keyErr, os.WriteFile(conf.CertFile, cert, 0o600), os.WriteFile(conf.KeyFile, key, 0o600)); err != nil {
		t.Fatal(err)
	}
	transport, err := tcptransport.New(conf)
	if err != nil {
		t.Fatal(err)
	}
	transport.Shutdown() // so that printing races with no goroutine
	wantHidden(t, "with TLS", transport, &conf, &Config{Transport: transport})
}

// clusterOutput contains the logs and errors of an encrypted cluster.
type clusterOutput struct {
	text SafeBuffer
	errs []error
}

func (o *clusterOutput) addError(err error) { o.errs = append(o.errs, err) }

func TestKeysAreNotLogged(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var o clusterOutput
		sink := InmemSink(t)
		nodes := env.Cluster(3, func(c *Config) {
			c.SecretKey = bytes.Clone(secretKeys[0])
			c.Logger = log.New(&o.text, "", 0)
			if c.Name == "b" { // to test both kinds of loggers
				c.Logger, c.Slog = nil, slog.New(slog.NewJSONHandler(&o.text, &slog.HandlerOptions{Level: slog.LevelDebug}))
			}
		})
		o.causeKeyErrors(env, nodes)
		o.rotateKeys(nodes)
		time.Sleep(time.Minute)
		nodes[2].Shutdown()
		time.Sleep(time.Minute)
		for _, m := range nodes {
			m.Shutdown()
			fmt.Fprintf(&o.text, "%v %+v %#v", m, m, Conf(m).Keyring)
		}
		wantNoKeys(t, "a log", o.text.String())
		wantNoKeys(t, "an error", fmt.Sprintf("%v %+v %#v", errors.Join(o.errs...), o.errs, o.errs))
		wantNoKeys(t, "a metric", metricsText(sink))
		if lines := strings.Count(o.text.String(), "\n"); lines < 10 || len(o.errs) < 10 {
			t.Errorf("only %d log lines and %d errors were recorded", lines, len(o.errs))
		}
	})
}

// causeKeyErrors lets a node with another key and a node without a key contact
// the cluster. Then it sends random bytes as encrypted messages.
func (o *clusterOutput) causeKeyErrors(env *Env, nodes []*Memberlist) {
	addr := nodes[0].LocalNode().Address()
	for name, key := range map[string][]byte{"other key": secretKeys[2], "no key": nil} {
		m := env.Create(name, func(c *Config) { c.SecretKey, c.Logger = key, log.New(&o.text, "", 0) })
		_, err := m.Join([]string{addr})
		o.addError(err)
		o.addError(m.SendReliable(nodes[0].LocalNode(), []byte("x")))
		o.addError(m.SendBestEffort(nodes[0].LocalNode(), []byte("x")))
	}
	s := env.FakeNode("s")
	for version := range byte(3) { // encryption versions; 2 does not exist
		s.SendRaw(nodes[0], append([]byte{version}, RandomBytes(100)...))
		// On a stream, five bytes precede an encrypted message: its type (10)
		// and its length.
		conn := s.Open(nodes[0], append([]byte{10, 0, 0, 0, 100, version}, RandomBytes(100)...))
		conn.Close()
	}
	for _, invalid := range [][]byte{secretKeys[0][:15], secretKeys[2][:31]} {
		conf := env.Config("bad")
		conf.SecretKey = invalid
		_, err := Create(conf)
		conf.Transport.Shutdown()
		o.addError(err)
		o.addError(Validate(conf))
		o.addError(ValidateKey(invalid))
	}
}

// rotateKeys replaces the first key with the second one on all nodes. Some of
// its calls must fail, so that their errors can be checked.
func (o *clusterOutput) rotateKeys(nodes []*Memberlist) {
	for _, m := range nodes {
		ring := Conf(m).Keyring
		o.addError(ring.UseKey(secretKeys[1]))     // fails: the key is not added yet
		o.addError(ring.AddKey(secretKeys[1][:7])) // fails: the key is too short
		o.addError(ring.AddKey(secretKeys[1]))
		o.addError(ring.RemoveKey(secretKeys[0])) // fails: it is still the primary key
		o.addError(ring.UseKey(secretKeys[1]))
		o.addError(ring.RemoveKey(secretKeys[0]))
	}
	_, err := NewKeyring(secretKeys, nil)
	o.addError(err)
}

// metricsText returns the names, labels and values of all metrics.
func metricsText(sink *metrics.InmemSink) string {
	var text strings.Builder
	for _, interval := range sink.Data() {
		interval.RLock()
		fmt.Fprintf(&text, "%+v %+v %+v %+v", interval.Counters, interval.Gauges, interval.Samples, interval.Points)
		interval.RUnlock()
	}
	return text.String()
}

// A stream that was kept for further messages must not keep the keys.
func TestRemovedKeyIsRefusedOnOpenStream(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(2, func(c *Config) { c.SecretKey = keyA })
		send := func() error { return nodes[0].SendReliable(nodes[1].LocalNode(), []byte("x")) }
		if err := send(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond) // the receiver waits for the next message
		keys := Conf(nodes[1]).Keyring
		err := Conf(nodes[0]).Keyring.AddKey(keyB) // the sender still encrypts with keyA
		if err = errors.Join(err, keys.AddKey(keyB), keys.UseKey(keyB), keys.RemoveKey(keyA)); err != nil {
			t.Fatal(err)
		}
		if send() == nil {
			t.Error("a message with the removed key was accepted")
		}
	})
}
