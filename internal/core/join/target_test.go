package join

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestParseTarget(t *testing.T) {
	long := strings.Repeat("a", maxHostLen)
	for _, test := range []struct {
		text string
		want Target // name, host and port; the zero value means an error
	}{
		{"10.0.0.7", Target{"", "10.0.0.7", 7946}},
		{"10.0.0.7:80", Target{"", "10.0.0.7", 80}},
		{"10.0.0.7:0080", Target{"", "10.0.0.7", 80}},
		{"alpha/10.0.0.7:80", Target{"alpha", "10.0.0.7", 80}},
		{"alpha/10.0.0.7", Target{"alpha", "10.0.0.7", 7946}},
		{"node one/host", Target{"node one", "host", 7946}},
		{"shop/web-0/10.0.0.7:80", Target{"shop/web-0", "10.0.0.7", 80}},
		{"/shop/web-0/[::1]", Target{"/shop/web-0", "::1", 7946}},
		{"host", Target{"", "host", 7946}},
		{" host:80\r\n", Target{"", "host", 80}},
		{"host_1", Target{"", "host_1", 7946}},
		{"host.example.", Target{"", "host.example.", 7946}},
		{"host:80", Target{"", "host", 80}},
		{"[host]:80", Target{"", "host", 80}},
		{"::1", Target{"", "::1", 7946}},
		{"[::1]", Target{"", "::1", 7946}},
		{"[::1]:80", Target{"", "::1", 80}},
		{"alpha/::1", Target{"alpha", "::1", 7946}},
		{"alpha/[::1]:80", Target{"alpha", "::1", 80}},
		{"fe80::1%eth0", Target{"", "fe80::1%eth0", 7946}},
		{"[fe80::1%eth0]:80", Target{"", "fe80::1%eth0", 80}},
		{"::ffff:10.0.0.7", Target{"", "::ffff:10.0.0.7", 7946}},
		{"1:2:3:4:5:6:7:8", Target{"", "1:2:3:4:5:6:7:8", 7946}},
		{long, Target{"", long, 7946}},

		{"", Target{}},
		{"/", Target{}},
		{"/host", Target{}},
		{"alpha/", Target{}},
		{":80", Target{}},
		{"[]:80", Target{}},
		{"host:", Target{}},
		{"[::1]:", Target{}},
		{"host:http", Target{}},
		{"host:0", Target{}},
		{"host:-1", Target{}},
		{"host:+80", Target{}},
		{"host:65536", Target{}},
		{"host:80:80", Target{}},
		{"1:2:3:4:5:6:7:8:80", Target{}},
		{"[::1", Target{}},
		{"::1]", Target{}},
		{"[::1]80", Target{}},
		{"[[::1]]:80", Target{}},
		{"two hosts", Target{}},
		{"7946", Target{}},
		{"10.0.0", Target{}},
		{"10.0.0.256:80", Target{}},
		{"10.0.0.7:80/", Target{}},
		{"10.0.0.7/8", Target{}},
		{"http://10.0.0.7:80", Target{}},
		{"a,b", Target{}},
		{"node\u20111", Target{}},
		{"host\u200b", Target{}},
		{`"host"`, Target{}},
		{"a" + long, Target{}},
	} {
		got, err := ParseTarget(test.text, 7946)
		if got != test.want {
			t.Errorf("%q: got %+v, want %+v (%v)", test.text, got, test.want, err)
		}
		var refused *AddressError
		switch isRefused := errors.As(err, &refused); {
		case isRefused != (test.want == Target{}):
			t.Errorf("%q: error %v", test.text, err)
		case isRefused && (refused.Text != test.text || refused.Reason == ""):
			t.Errorf("%q: the error is %+v", test.text, refused)
		}
	}
}

// TestReasons checks that the error for an address that people type or paste
// names the cause.
func TestReasons(t *testing.T) {
	for text, want := range map[string]string{
		"http://10.0.0.7:80": "URL: omit the scheme http://",
		"10.0.0.7:80/":       "omit the slash",
		"10.0.0.7/8":         "prefix length /8",
		"http://host/path":   "URL: omit the scheme http://",
		"a/10.0.0.7/8":       "prefix length /8",
		"7946":               "only a number",
		"10.0.0":             "not a valid IPv4 address",
		"10.0.0.7;10.0.0.8":  "several addresses",
		"a:7946 b:7946":      "several addresses",
		"node\u20111:80":     `'\u2011' (U+2011)`,
	} {
		if _, err := ParseTarget(text, 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestLongAddress(t *testing.T) {
	long := strings.Repeat("a", 1<<20)
	for text, want := range map[string]string{
		long: "the limit is 255", "n/" + long + ":1": "the limit is 255", "fe80::1%" + long: "the limit is 255",
		long + "/host": "the limit is 65535", long + "://host": "URL", "host:" + long: "port",
	} {
		_, err := ParseTarget(text, 1)
		if got := fmt.Sprint(err); len(got) > 1000 || !strings.Contains(got, want) {
			t.Errorf("%.20q: the error has %d bytes, want %q: %.1000s", text, len(got), want, got)
		}
	}
}

// TestSplitList checks texts with several addresses.
func TestSplitList(t *testing.T) {
	for text, want := range map[string]string{
		"":                    "",
		" \t\r\n":             "",
		" a:1 ":               "a:1",
		"a:1,b":               "a:1|b",
		"a, b; [::1]:80,\n":   "a|b|[::1]:80",
		"a:1\r\nb:2\r\n":      "a:1|b:2",
		"node one/a":          "node one/a", // names can contain spaces and commas
		"x,y/a":               "x,y/a",
		"x/a:1, y/b:1":        "x/a:1|y/b:1",
		"10.0.0.7,b/10.0.0.8": "10.0.0.7|b/10.0.0.8",
		"a:1; b/c:2":          "a:1|b/c:2",
		"a/b,c/d":             "a/b|c/d",
		"a,b.test,c/d":        "a|b.test|c/d",
		"localhost,b/c":       "localhost|b/c",
		"a\nb/c":              "a|b/c",
		",b/c,":               "b/c",
		"x=1,y=2/shop/a:1":    "x=1,y=2/shop/a:1",
		"a b":                 "a b",
		"a:1,b:x":             "a:1|b:x",
		"http://a:80":         "http://a:80",
	} {
		if got := strings.Join(SplitList([]string{text}), "|"); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// String formats the target for ParseTarget.
func (t Target) String() string {
	text := net.JoinHostPort(t.Host, strconv.Itoa(int(t.Port)))
	if t.Name == "" {
		return text
	}
	return t.Name + "/" + text
}

// FuzzParseTarget parses arbitrary text. Formatting the result and parsing it
// again must give the same result.
func FuzzParseTarget(f *testing.F) {
	for _, text := range []string{"10.0.0.7", "alpha/[::1]:80", "::1", "host:1", "[a]b:1", "a/b/c", "%:%", "[::1%a]:1", "::%]"} {
		f.Add(text, uint16(7946))
	}
	f.Fuzz(func(t *testing.T, text string, port uint16) {
		var first Target
		var err error
		wantMaxAllocated(t, 4<<10+4*len(text), func() { first, err = ParseTarget(text, port) })
		if err != nil {
			if (first != Target{}) {
				t.Errorf("%q: an error and the target %+v", text, first)
			}
			return
		}
		if first.Host == "" || len(first.Host) > maxHostLen {
			t.Errorf("%q: host %q", text, first.Host)
		}
		if first.Port == 0 {
			return // text has no port, and port is 0
		}
		if again, err := ParseTarget(first.String(), 1); err != nil || again != first {
			t.Errorf("%q was formatted as %q and parsed as %+v, %v", text, first, again, err)
		}
	})
}

// Programs use the bytes of an ID as a name, and pass it to Join before the address.
func TestBinaryNameStaysWhole(t *testing.T) {
	for _, name := range []string{" \x8cA", "\x8c\nA", "\x00\x01\n", "a.b,\x01"} {
		list := SplitList([]string{name + "/10.0.0.7:80\n"})
		if got, err := ParseTarget(list[0], 1); len(list) != 1 || err != nil || got != (Target{name, "10.0.0.7", 80}) {
			t.Errorf("%q: the list is %q, and its first target %q, %v", name, list, got, err)
		}
	}
}

func TestListOfBinaryNamesIsSplit(t *testing.T) {
	want := []string{"m\xfcnchen1/10.0.0.7:80", "m\xfcnchen2/10.0.0.8:80"}
	for _, separator := range []string{",", "\n", "\r\n", ", "} {
		if got := SplitList([]string{want[0] + separator + want[1]}); !slices.Equal(got, want) {
			t.Errorf("with %q: got %q", separator, got)
		}
	}
}
