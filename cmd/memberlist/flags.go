package main

// This file has the flags, and refuses those that would have no effect.

import (
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/util/text"
)

// The groups of flags. A command has some of them, and -json.
var (
	clusterFlags = []string{"label", "key-file", "tcp", "tls-ca", "tls-cert", "tls-key", "timeout"}
	filterFlags  = []string{"state", "name", "meta"}
	mapFlags     = slices.Concat(clusterFlags, []string{"kind"})
)

// flags returns the flags, which store their values in r.
func (r *request) flags() *flag.FlagSet {
	flags := flag.NewFlagSet("memberlist", flag.ContinueOnError)
	flags.SetOutput(io.Discard) // run prints errors and help
	flags.Var(onceFlag{&r.conf.Label}, "label", "`label` of the cluster")
	flags.Var(onceFlag{&r.keyFile}, "key-file", "`file` with an encryption key on each line, in base64 or hex; the first one encrypts")
	flags.Var(onceFlag{&r.tls.ca}, "tls-ca", "`file` with the authorities that have signed the certificates of the members, in PEM or DER")
	flags.Var(onceFlag{&r.tls.cert}, "tls-cert", "`file` with a certificate that the members accept")
	flags.Var(onceFlag{&r.tls.key}, "tls-key", "`file` with the private key of that certificate")
	flags.BoolVar(&r.tcp, "tcp", false, "the members use package tcptransport without TLS")
	flags.Var(onceFlag{&r.filter.states}, "state", "members, watch: only members in these `states`, such as suspect,dead")
	flags.Var(onceFlag{&r.filter.name}, "name", "members, watch: only members whose name matches this `pattern`, such as 'web-*'")
	flags.Var(onceFlag{&r.filter.meta}, "meta", "members, watch: only members whose metadata or tags contain this `text`")
	flags.Var(onceFlag{&r.near}, "near", "members: sort by the estimated round trip from the member with this `name`")
	flags.Var((*text.DurationFlag)(&r.timeout), "timeout", "longest `time` to wait for an answer (default 5s), to call a KV (default 10s), or to download a map (default 1m)")
	flags.Func("ttl", "put: `time` after which the key expires; 0 means never (default: keep its TTL)", r.setTTL)
	flags.Var(onceFlag{&r.valueFile}, "value-file", "put: `file` whose bytes are the value; - is standard input")
	flags.BoolVar(&r.force, "force", false, "put: store a value that does not fit the members' type; get: read a KV's replica, which may be stale")
	flags.Var(onceFlag{&r.kind}, "kind", "maps, get, put, delete: the `kind` of MAP, map or kv, if both have that name")
	flags.BoolVar(&r.raw, "raw", false, "get: print only the value, byte for byte")
	flags.BoolVar(&r.json, "json", false, "print JSON")
	return flags
}

// setTTL parses the flag -ttl.
func (r *request) setTTL(value string) error {
	r.ttl = new(time.Duration)
	if err := (*text.DurationFlag)(r.ttl).Set(value); err != nil {
		return err
	}
	return text.CheckDuration("the TTL", *r.ttl, text.MinTime)
}

// parse reads flags and arguments in any order. Negative numbers, and all words
// after "--", are arguments.
func (r *request) parse(flags *flag.FlagSet, words []string) error {
	for len(words) > 0 {
		word, n := words[0], 1
		switch {
		case word == "--":
			r.args = append(r.args, words[1:]...)
			return nil
		case len(word) < 2 || word[0] != '-' || '0' <= word[1] && word[1] <= '9':
			r.args = append(r.args, word)
		default:
			if takesValue(flags.Lookup(strings.TrimLeft(word, "-"))) {
				n = min(2, len(words))
			}
			if err := flags.Parse(words[:n]); err != nil {
				return redactFlagError(err, words[:n])
			}
		}
		words = words[n:]
	}
	return nil
}

// redactFlagError replaces an error of package flag, which quotes the words of the
// flag, if they may have a password.
func redactFlagError(err error, words []string) error {
	if given := strings.Join(words, " "); mayHavePassword(given) {
		return fmt.Errorf("invalid flag or value: %.100s", redact(given))
	}
	return err
}

// takesValue reports whether the next word belongs to a flag, which may be nil.
func takesValue(f *flag.Flag) bool {
	if f == nil {
		return false
	}
	_, isBool := f.Value.(interface{ IsBoolFlag() bool })
	return !isBool
}

// onceFlag is a flag with a text. It refuses a second one, which would silently
// replace the first.
type onceFlag struct{ value *string }

// String implements flag.Value.
func (f onceFlag) String() string {
	if f.value == nil {
		return ""
	}
	return *f.value
}

// Set implements flag.Value.
func (f onceFlag) Set(value string) error {
	if *f.value != "" && *f.value != value {
		return fmt.Errorf("the flag takes one value, and has %.100q already", redact(*f.value))
	}
	*f.value = value
	return nil
}

// givenFlags returns the names of the flags in the arguments.
func givenFlags(flags *flag.FlagSet) (names []string) {
	flags.Visit(func(f *flag.Flag) { names = append(names, f.Name) })
	return names
}

// warnIfEmpty warns of an empty flag for encryption, as after -key-file "$UNSET".
func (r *request) warnIfEmpty(f *flag.Flag) {
	if (f.Name == "key-file" || strings.HasPrefix(f.Name, "tls-")) && f.Value.String() == "" {
		fmt.Fprintf(r.notes, "memberlist: -%s is empty, and is ignored\n", f.Name)
	}
}

// hasFlag reports whether a command has a flag.
func hasFlag(command, flag string) bool {
	return flag == "json" || slices.Contains(commands[command].flags, flag)
}

// checkFlags returns an error if a flag was given that a command does not have.
func checkFlags(name string, given []string) error {
	for _, f := range given {
		if hasFlag(name, f) {
			continue
		}
		if name == "keys" {
			return fmt.Errorf("keys has no flag -%s: it applies to all members", f)
		}
		return fmt.Errorf("%s has no flag -%s", name, f)
	}
	return nil
}

// warnUnusedByPage says which flags have no effect on a status page. They are
// no error, because scripts pass the same flags with an address and with a URL.
func (r *request) warnUnusedByPage(given []string) {
	var unused []string
	for _, f := range given {
		forPings := f == "label" || f == "key-file" || f == "tcp"
		forHTTPS := strings.HasPrefix(f, "tls-") && r.page.url.Scheme != "https"
		if (forPings || forHTTPS) && r.near == "" {
			unused = append(unused, "-"+f)
		}
	}
	if len(unused) > 0 {
		fmt.Fprintln(r.notes, "memberlist: this status page is read without", strings.Join(unused, ", "))
	}
}
