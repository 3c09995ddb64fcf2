package codec_test

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/codec"
)

type (
	box[T any] struct{ Field T }
	hidden     struct{ n int }
	stamp      struct{ time.Time }
	session    struct {
		time.Time
		User string
	}
	nested  struct{ session }
	backend struct {
		url.URL
		Weight int
	}
	User   struct{ ID, Mail string }
	Tenant struct{ ID, Plan string }
	both   struct {
		User
		Tenant
	}
	Audit struct {
		At   time.Time
		Done *bool
	}
	shadowed struct {
		Audit
		At, Done string
	}
	list struct {
		Next *list
		*hidden
	}
	Ring struct {
		*Ring
		N int
	}
	// message has the fields of a generated protobuf message without fields.
	message struct {
		state         *int
		unknownFields []byte
		sizeCache     int32
	}
	// opaqueMessage has those of a message with the opaque API.
	opaqueMessage struct {
		xxx_hidden_Id int32
		XXX_presence  [1]uint32
	}
)

func (*message) ProtoMessage()       {}
func (*opaqueMessage) ProtoMessage() {}

// ownJSON and ownGob embed a type with methods, but have their own.
type (
	ownJSON struct {
		time.Time
		Users []string
	}
	ownGob ownJSON
	plain  struct {
		At    time.Time
		Users []string `json:",omitempty"`
	}
)

func (o ownJSON) MarshalJSON() ([]byte, error) { return json.Marshal(plain{o.Time, o.Users}) }

func (o *ownJSON) UnmarshalJSON(data []byte) error {
	var p plain
	err := json.Unmarshal(data, &p)
	*o = ownJSON{p.At, p.Users}
	return err
}

func (o ownGob) MarshalBinary() ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(plain{o.Time, o.Users})
	return b.Bytes(), err
}

func (o *ownGob) UnmarshalBinary(data []byte) error {
	var p plain
	err := gob.NewDecoder(bytes.NewReader(data)).Decode(&p)
	*o = ownGob{p.At, p.Users}
	return err
}

// rawText passes any bytes to package json.
type rawText struct{ s string }

func (r rawText) MarshalText() ([]byte, error)  { return []byte(r.s), nil }
func (r *rawText) UnmarshalText(b []byte) error { r.s = string(b); return nil }

// endpoint has its own MarshalText, and inherits AppendText.
type endpoint struct {
	netip.Addr
	port uint16
}

func (e endpoint) MarshalText() ([]byte, error) {
	return netip.AddrPortFrom(e.Addr, e.port).MarshalText()
}

func (e *endpoint) UnmarshalText(b []byte) error {
	if both, err := netip.ParseAddrPort(string(b)); err == nil {
		*e = endpoint{both.Addr(), both.Port()}
		return nil
	}
	return e.Addr.UnmarshalText(b)
}

// pointedEndpoint has its own MarshalText with a pointer receiver.
type pointedEndpoint struct{ endpoint }

func (e *pointedEndpoint) MarshalText() ([]byte, error) { return e.endpoint.MarshalText() }

// strictEndpoint needs a port.
type strictEndpoint struct{ endpoint }

func (*strictEndpoint) UnmarshalText(b []byte) error { return new(netip.AddrPort).UnmarshalText(b) }

// pattern and level have methods that panic for the zero value, which route omits.
type (
	pattern struct{ *regexp.Regexp }
	level   int
	route   struct {
		Match pattern `json:",omitzero"`
		Level level   `json:",omitempty"`
		Path  string
		Share float64
	}
)

func (p *pattern) UnmarshalText(b []byte) (err error) {
	p.Regexp, err = regexp.Compile(string(b))
	return err
}

func (l level) MarshalText() ([]byte, error) { return []byte([]string{"low", "high"}[l-1]), nil }

// wholeEndpoint has both methods.
type wholeEndpoint struct{ endpoint }

func (e wholeEndpoint) AppendText(b []byte) ([]byte, error) {
	return netip.AddrPortFrom(e.Addr, e.port).AppendText(b)
}

// lower is a key that its method changes.
type lower string

func (l *lower) UnmarshalText(b []byte) error { *l = lower(bytes.ToLower(b)); return nil }

// These types have only a method that encodes them.
type (
	redacted string
	celsius  float64
	Label    string
	renamed  struct{ Name string }
	computed struct{ Name string }
	panicky  struct{ Name string }
)

func (redacted) MarshalJSON() ([]byte, error)  { return []byte(`"***"`), nil }
func (c celsius) MarshalJSON() ([]byte, error) { return fmt.Appendf(nil, "%.1f", float64(c)), nil }
func (l Label) MarshalText() ([]byte, error)   { return []byte(l), nil }
func (panicky) MarshalJSON() ([]byte, error)   { panic("no") }

func (r renamed) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"title": r.Name})
}

func (c computed) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"Name": c.Name, "Length": len(c.Name)})
}

// config has only a method that decodes it. It sets a default, changes a field, reads a
// former name, and chooses the type in an interface.
type config struct {
	Host    string
	Retries int      `json:",omitempty"`
	Proxy   *url.URL `json:",omitempty"`
	Owner   any      `json:",omitempty"`
}

func (c *config) UnmarshalJSON(data []byte) error {
	type fields config
	v := struct {
		fields
		Server string
		Owner  *User
	}{Retries: 3}
	err := json.Unmarshal(data, &v)
	*c = config(v.fields)
	c.Host = strings.ToLower(c.Host + v.Server)
	if v.Owner != nil {
		c.Owner = v.Owner
	}
	return err
}

// money calls itself zero although it has data.
type money struct {
	Cents    int
	Currency string
}

func (m money) IsZero() bool { return m.Cents == 0 }

var (
	zone = time.FixedZone("east", 3600)
	at   = time.Date(2027, 1, 5, 9, 0, 0, 0, zone)
)

func marshal[T any](v T) error {
	_, err := codec.Marshal(&v)
	return err
}

func in[T any](v T) box[T] { return box[T]{v} }

// everywhere encodes v in each kind of container, and in an interface.
func everywhere[T any](v T) map[string]error {
	return map[string]error{
		"a field":           marshal(in(v)),
		"a pointer":         marshal(in(&v)),
		"a slice":           marshal([]T{v}),
		"an array":          marshal([1]T{v}),
		"a map":             marshal(map[int]*T{1: &v}),
		"an interface":      marshal[any](&v),
		"a document":        marshal(map[string]any{"list": []any{in(&v)}}),
		"an embedded field": marshal(struct{ box[T] }{in(v)}),
	}
}

func parseURL(s string) *url.URL {
	u, _ := url.Parse(s)
	return u
}

func TestLossIsRefusedEverywhere(t *testing.T) {
	counter, cycle, ring := new(atomic.Int64), new(list), &Ring{N: 1}
	counter.Store(5)
	cycle.Next, ring.Ring = cycle, ring
	for _, c := range []struct {
		what, field string
		errs        map[string]error
	}{
		{"beside an embedded time", "User", everywhere(session{at, "ann"})},
		{"embedded twice", "User", everywhere(nested{session{at, "ann"}})},
		{"beside an embedded pointer", "Time", everywhere(struct {
			*time.Time
			User string
		}{&at, "ann"})},
		{"beside an embedded slice", "Port", everywhere(struct {
			net.IP
			Port int
		}{net.IPv4(10, 0, 0, 1), 80})},
		{"two embedded types", "Addr", everywhere(struct {
			time.Time
			netip.Addr
		}{at, netip.IPv6Loopback()})},
		{"a URL's user", "User", everywhere(parseURL("postgres://shop:example@db.test"))},
		{"the same with a decoder", "Proxy.User", everywhere(config{Proxy: parseURL("http://ann@proxy.test")})},
		{"a location", "Field", everywhere(in(zone))},
		{"the local zone", "Field", everywhere(in(time.Local))},
		{"an opaque protobuf message", "Field", everywhere(in(&opaqueMessage{7, [1]uint32{1}}))},
		{"unexported fields", "Field", everywhere(in(hidden{1}))},
		{"the same beside a lock", "Field", everywhere(in(&struct {
			sync.Mutex
			n int
		}{n: 1}))},
		{"a counter", "Field", everywhere(in(counter))},
		{"an error", "Field", everywhere(in(errors.New("x")))},
		{"a context", "Field", everywhere(in(context.WithoutCancel(context.WithValue(t.Context(), hidden{}, 1))))},
		{"two fields of one name", "User.ID", everywhere(both{User{ID: "u7"}, Tenant{Plan: "pro"}})},
		{"a shadowed pointer", "Audit.Done", everywhere(struct {
			Audit
			Done *int
		}{Audit: Audit{Done: new(false)}})},
		{"a wrong IsZero", "Price", everywhere(struct {
			Price money `json:",omitzero"`
		}{money{0, "EUR"}})},
		{"an invalid string", "Field", everywhere(in("a\xff"))},
		{"the same with a decoder", "Host", everywhere(config{Host: "a\xff"})},
		{"the same in a field that JSON names -", "Minus", everywhere(struct {
			Minus string `json:"-,"` //lint:ignore SA5008 unlike "-", this tag keeps the field
			Plus  int
		}{"a\xff", 1})},
		{"an invalid key", "Field", everywhere(in(map[string]int{"a\xff": 0}))},
		{"invalid text", "Field", everywhere(in(rawText{"a\xff"}))},
		{"the same as a key", "Field", everywhere(in(map[rawText]int{{"a\xff"}: 1}))},
		{"keys with the same text", "Field", everywhere(in(map[time.Time]int{at: 1, at.In(time.FixedZone("other", 3600)): 1}))},
		{"not a number", "Field[1]", everywhere(in([]float64{1, math.NaN()}))},
		{"a channel", "Field", everywhere(in(make(chan int)))},
		{"an unused channel", "Done", everywhere(struct {
			Done chan int `json:",omitempty"`
		}{})},
		{"NaN beside omitted fields", "Share", everywhere(route{Share: math.NaN()})},
		{"an inherited AppendText", "AppendText", everywhere(endpoint{netip.IPv6Loopback(), 80})},
		{"an inherited AppendText without an address", "AppendText", everywhere(map[int]pointedEndpoint{1: {endpoint{netip.IPv6Loopback(), 80}}})},
		{"an inherited AppendText that is not decoded", "AppendText", everywhere(strictEndpoint{endpoint{netip.IPv6Loopback(), 80}})},
		{"a key with an inherited AppendText", "AppendText", everywhere(map[endpoint]int{{netip.IPv6Loopback(), 80}: 1})},
		{"a pointer to such a key", "AppendText", everywhere(map[*endpoint]int{{netip.IPv6Loopback(), 80}: 1})},
		{"a named string as a key in an interface", "as a string", everywhere(map[any]int{redacted("a"): 1})},
		{"a number as a key in an interface", "as a string", everywhere(map[any]int{1: 1})},
		{"a cycle", "Next", everywhere(cycle)},
		{"an embedded cycle", "Ring", everywhere(ring)},
		{"a method that panics", "Field", everywhere(in(panicky{}))},
		{"a big integer", `["quota"]`, everywhere(map[string]any{"quota": new(big.Int).Lsh(big.NewInt(1<<53+1), 20)})},
		{"a long integer", "Field.Field", everywhere(in[any](in(uint64(1<<53 + 1))))},
		{"the largest integer", "Field", everywhere(in[any](int64(math.MaxInt64)))},
		{"a long number", "Field", everywhere(in[any](json.Number("0.1234567890123456789")))},
		{"a tiny number", "Field", everywhere(in[any](json.Number("1e-400")))},
		{"a number in raw JSON", "Field", everywhere(in[any](json.RawMessage(`{"a\"":[1,9007199254740993]}`)))},
		{"invalid text in raw JSON", "Field", everywhere(in[any](json.RawMessage("\"a\xff\"")))},
		{"bytes in an interface", "Field.Field", everywhere(in[any](in([]byte("x"))))},
		{"a pointer receiver", "Field", everywhere(in[any](*big.NewInt(5)))},
	} {
		for where, err := range c.errs {
			if err == nil || !strings.Contains(err.Error(), c.field) {
				t.Errorf("%s, in %s: %v; want an error that names %s", c.what, where, err, c.field)
			}
		}
	}
}

func TestLossIsRefused(t *testing.T) {
	link := *parseURL("http://web.test")
	for want, err := range map[string]error{
		"User: it would be lost":           marshal(session{at, "ann"}),
		"session.User: it would be lost":   marshal(&nested{session{at, "ann"}}),
		"Weight: it would be lost":         marshal(backend{link, 3}),
		"Users: it would be lost":          marshal(ownJSON{at, []string{"ann"}}), // by MarshalBinary
		"URL: the struct has the methods":  marshal(struct{ *url.URL }{&link}),
		"Time: the struct has the methods": marshal(struct{ *time.Time }{}),
		"a nil pointer":                    marshal[*time.Time](nil),
		"Audit.At: it would be lost":       marshal(shadowed{Audit: Audit{At: at}}),
		"Field: it would come back with":   marshal(in(redacted("secret"))),
		"Name: it would be lost":           marshal(renamed{"ann"}),
		"Audit.At: it would be lost: JSON": marshal[any](shadowed{Audit: Audit{At: at}, At: "noon"}),
		"Note: it would be lost": marshal[any](struct {
			slog.Level
			Note string
		}{slog.LevelWarn, "a"}),
		"Place: it would be lost": marshal[any](struct {
			Label
			Place string
		}{"a", "b"}),
		"two keys would come back as one":    marshal(map[lower]int{"A": 1, "a": 1}),
		`["EXAMPLET..."].User: it would be`:  marshal(map[string]session{"EXAMPLETOKENOFASESSION2345": {at, "ann"}}),
		`["EXAMPLET..."]: a []byte in an`:    marshal(map[string]any{"EXAMPLETOKENOFASESSION2345": []byte{1}}),
		"time.Location: the type has no exp": marshal(zone),
	} {
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestHarmlessValuesAreAccepted(t *testing.T) {
	type Lock struct{ mu sync.Mutex }
	held := &struct {
		sync.Mutex
		RW    *sync.RWMutex
		Once  sync.Once
		Own   Lock
		Count int
	}{RW: new(sync.RWMutex), Count: 1}
	held.Lock()
	held.RW.RLock()
	held.Own.mu.Lock()
	held.Once.Do(func() {})
	for what, errs := range map[string]map[string]error{
		"held locks":                      everywhere(held),
		"an own AppendText":               everywhere(map[wholeEndpoint]wholeEndpoint{{endpoint{netip.IPv6Loopback(), 80}}: {endpoint{netip.IPv6Loopback(), 81}}}),
		"only inherited texts":            everywhere(map[stamp]struct{ netip.Addr }{{at}: {netip.IPv6Loopback()}}),
		"strings as keys in an interface": everywhere(map[any]any{"a": 1, "b": []string{"c"}}),
		"caches": everywhere(struct {
			hidden
			memo map[string]int
			Name string
		}{hidden{1}, map[string]int{"a": 1}, "x"}),
		"a list with caches":    everywhere(list{&list{}, &hidden{1}}),
		"zero values":           everywhere([]any{hidden{}, new(time.Location), new(atomic.Int64), (*time.Time)(nil), both{}, json.Number("")}),
		"pointers to nil":       everywhere(in(new([]int(nil)))),
		"a set":                 everywhere(map[string]struct{}{"a": {}}),
		"an empty message":      everywhere(&message{new(int), []byte{}, 1}),
		"times":                 everywhere([]time.Time{at, time.Now(), time.Time{}.Local()}),
		"times as keys":         everywhere(map[time.Time]User{at: {ID: "a"}, time.Now(): {ID: "b"}}),
		"addresses as keys":     everywhere(map[netip.Addr]int{netip.IPv6Loopback(): 1}),
		"keys that change":      everywhere(map[lower]int{"A": 1}),
		"an embedded time":      everywhere(stamp{at}),
		"the same beside zero":  everywhere(session{Time: at}),
		"a zero time in a zone": everywhere(session{Time: time.Time{}.In(zone)}),
		"omitted fields": everywhere(struct {
			List []int          `json:",omitempty"`
			At   time.Time      `json:",omitzero"`
			Next *time.Time     `json:",omitzero"`
			Map  map[string]int `json:",omitempty"`
			Log  *slog.Logger   `json:"-"`
		}{[]int{}, time.Time{}.In(zone), new(time.Time), map[string]int{}, slog.Default()}),
		"a zero beside its namesake": everywhere(shadowed{At: "noon"}),
		"tags": everywhere(struct {
			Dash  int    `json:"a-b"`
			ID    uint64 `json:"id,string"`
			Text  string `json:",string"`
			User  `json:"user"`
			Lower string `json:"dash"`
		}{1, math.MaxUint64, "a", User{ID: "u7"}, "b"}),
		"zeros that would panic": everywhere(route{Path: "/"}),
		"the same beside U+FFFD": everywhere(route{Path: "\ufffd"}),
		"own JSON":               everywhere(ownJSON{at, []string{"ann"}}),
		"the same, empty":        everywhere(ownJSON{at, []string{}}),
		"a method that rounds":   everywhere([]celsius{21.456, 0.001}),
		"a computed field":       everywhere(computed{"ann"}),
		"a decoder":              everywhere(config{Host: "WEB", Owner: User{ID: "u7"}}),
		"the replacement rune":   everywhere(rawText{"a\ufffd"}),
		"a URL without a user":   everywhere(backend{*parseURL("https://web.test/a%2Fb?q=1#top"), 2}),
		"a pattern":              everywhere(regexp.MustCompile("a+")),
		"big numbers":            everywhere([]*big.Int{big.NewInt(5), new(big.Int).Sub(big.NewInt(1), big.NewInt(1))}),
		"a big float":            everywhere(big.NewFloat(1.0 / 3)),
		"an address":             everywhere(net.IP{10, 0, 0, 1}),
		"a null time":            everywhere(sql.NullTime{Time: at, Valid: true}),
		"bytes in an array":      everywhere([2]byte{0, 255}),
		"raw JSON":               everywhere(json.RawMessage(`{ "id": "9007199254740993", "a": [0.30000000000000004, 1e300, null] }`)),
		"raw null":               everywhere(json.RawMessage("null")),
		"numbers in interfaces":  everywhere([]any{1, int8(-1), uint64(1 << 53), float32(0.1), time.Second, math.MaxFloat64, json.Number("1.50000000000000000000"), json.Number("0.10000000000000001")}),
		"encoders in interfaces": everywhere([]any{renamed{"ann"}, redacted("x"), at}),
		"types that lose nothing": {
			"a URL": marshal(url.URL{Scheme: "HTTP", Host: "web.test", Path: "/a", RawPath: "/a"}), "a time": marshal(&at), "a stamp": marshal(stamp{at}),
			"an embedded URL": marshal(backend{URL: *parseURL("http://ann@web.test")}), "own gob": marshal(ownGob{at, []string{"ann"}}),
			"a nil pointer": marshal[*big.Int](nil), "bytes": marshal(in([]byte{0xff})), "a long integer": marshal(in(int64(math.MaxInt64))),
		},
	} {
		for where, err := range errs {
			if err != nil {
				t.Errorf("%s (%s): %v", what, where, err)
			}
		}
	}
}

// lockedEndpoint notices if a method is called on a copy, whose lock nobody would release.
type lockedEndpoint struct {
	netip.Addr
	self *lockedEndpoint
}

func (e *lockedEndpoint) MarshalText() ([]byte, error) {
	if e != e.self {
		panic("the value was copied")
	}
	return e.Addr.MarshalText()
}

func TestValueBehindPointerIsNotCopied(t *testing.T) {
	e := &lockedEndpoint{Addr: netip.IPv6Loopback()}
	e.self = e
	if err := marshal(in(e)); err != nil {
		t.Error(err)
	}
}
