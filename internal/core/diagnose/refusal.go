package diagnose

// This file records the messages and connections that were refused.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/logging"
	"github.com/memberlist/memberlist/internal/util/text"
)

// refusal describes the messages from a host that were refused with the same
// code. Several nodes may run on a host or behind the same NAT, and each of them
// may have another problem.
type refusal struct {
	code   Code
	time   time.Time      // of the latest message
	count  int            // of messages
	packet netip.AddrPort // source of the latest packet; invalid if only streams were refused
	detail string         // of the latest message: the error, or for WrongLabel the quoted label, if any
}

// RecordRefusedPacket records why a packet was refused.
func (l *History) RecordRefusedPacket(from netip.AddrPort, err error) {
	l.recordRefusal(from.Addr(), from, err)
}

// RecordRefusedStream records the error with which a connection of another node
// has ended. See WithCode.
func (l *History) RecordRefusedStream(from netip.AddrPort, err error) {
	l.recordRefusal(from.Addr(), netip.AddrPort{}, err)
}

func (l *History) recordRefusal(host netip.Addr, packet netip.AddrPort, err error) {
	if !host.IsValid() {
		return
	}
	latest := refusal{code: refusalCode(err), time: time.Now(), count: 1, packet: packet}
	if label := wire.ForeignLabel(""); !errors.As(err, &label) {
		latest.detail = errorText(err)
	} else if label != "" {
		latest.detail = strconv.Quote(string(label))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.refused.use(host)
	*list = addRefusal(*list, latest)
	l.series[latest.code] = l.series[latest.code].add(latest.time, host)
}

// maxErr is the length in bytes to which longer errors are truncated. Other
// nodes influence these texts, and thousands may be stored.
const maxErr = 300

// errorText returns the beginning of the text of an error.
func errorText(err error) string { return logging.Truncate(err.Error(), maxErr) }

// errorSentence returns the sentence that quotes the text of an error.
func errorSentence(detail string) string { return text.Sentence("Error: " + detail) }

// addRefusal adds a refused message to the refusals of a host, of which there
// is one for each code. The result begins with the latest one.
func addRefusal(list []refusal, latest refusal) []refusal {
	if i := slices.IndexFunc(list, func(r refusal) bool { return r.code == latest.code }); i >= 0 {
		latest.count += list[i].count
		latest.detail = cmp.Or(latest.detail, list[i].detail) // a health check must not hide a label
		if !latest.packet.IsValid() {
			latest.packet = list[i].packet
		}
		list = slices.Delete(list, i, i+1)
	}
	return slices.Insert(list, 0, latest)
}

// refusedFrom returns the refusals of a host, latest first. The lock must be
// held.
func (l *History) refusedFrom(host netip.Addr) []refusal {
	if list := l.refused.peek(host); list != nil {
		return *list
	}
	return nil
}

// refusalProblems returns one problem for each code of the recent refusals.
func (l *History) refusalProblems(n *Node) (all []Problem) {
	l.mu.Lock()
	defer l.mu.Unlock()
	latest, counts, hosts := make(map[Code]refusal), make(map[Code]int), make(map[Code][]string)
	labels, isolating := make(map[string]bool), l.isolatingCodes(n)
	for host, list := range l.refused.all {
		for _, r := range *list {
			if time.Since(r.time) >= l.series[r.code].ttl() && !(isolating[r.code] && r.time.After(n.Answered)) {
				continue
			}
			if r.time.After(latest[r.code].time) {
				latest[r.code] = r
			}
			if r.code == WrongLabel && r.detail != "" {
				labels[r.detail] = true
			}
			counts[r.code] += r.count
			hosts[r.code] = append(hosts[r.code], host.String())
		}
	}
	for code, r := range latest {
		r.count = counts[code]
		if code == WrongLabel {
			r.detail = enumerate(slices.Collect(maps.Keys(labels)))
		}
		p := newProblem(code, r.time, "%s. %v", r.from(enumerate(hosts[code])), r.cause())
		if l.series[code].wasSingle(time.Now()) && !isolating[code] {
			p.Severity = Info
		}
		all = append(all, p)
	}
	return all
}

// cause explains why the messages were refused.
func (r *refusal) cause() Cause {
	because := func(brief string) Cause { return Cause{r.code, brief, errorSentence(r.detail)} }
	switch r.code {
	case WrongKey:
		return Cause{r.code, "a wrong encryption key", "No key of this node decrypts these messages."}
	case SenderHasNoKey:
		return Cause{r.code, "the sender has no encryption key", "This node requires encryption. The sender has no key, or is no node: for example, a health check or a metrics scraper."}
	case NodeHasNoKey:
		return Cause{r.code, "this node has no encryption key", "The messages are encrypted."}
	case WrongLabel:
		if r.detail == "" {
			return Cause{r.code, "a wrong label", "The sender has no label, uses another transport, or is no node: for example, a health check."}
		}
		return Cause{r.code, "a wrong label", "The messages belong to another cluster: they have the label " + r.detail + "."}
	case WrongVersion:
		return because("a version that does not fit")
	case WrongTransport:
		return because("the other side has another transport or other TLS settings")
	case CertificateExpired:
		return because("an expired certificate")
	case CertificateInvalid:
		return because("a certificate that is not accepted")
	case CertificateRefused:
		return because("the other side does not accept the certificate of this node")
	}
	return Cause{evidence: errorSentence(r.detail)}
}

// from describes the refused messages or connections. hosts is the other side.
func (r *refusal) from(hosts string) string {
	if r.code == CertificateRefused {
		return fmt.Sprintf("%s refused %s with this node", hosts, count(r.count, "connection"))
	}
	return fmt.Sprintf("This node refused %s from %s", count(r.count, "message"), hosts)
}

// explain describes the refused messages of a host and their cause.
func (r *refusal) explain(host netip.Addr) string {
	return fmt.Sprintf("%s, the last %s. %v", r.from(host.String()), ago(time.Since(r.time)), r.cause())
}

// ExplainAddress describes why nodes at an address are not members. Other nodes
// on the same host may be members. It returns "" if nothing is known about it.
// text is the address as it was passed to Join. host is the IP address in text,
// or invalid if text contains none.
func (l *History) ExplainAddress(text string, host netip.Addr) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var says []string
	for _, r := range l.refusedFrom(host) {
		says = append(says, r.explain(host))
	}
	for name, c := range l.contacts.all {
		if c.rival.IsValid() && !c.rivalIsSilent && c.rival.Addr() == host {
			says = append(says, fmt.Sprintf(rivalText, c.rival, name))
			break
		}
	}
	if f := l.failedJoins.peek(truncateName(text)); f != nil {
		says = append(says, fmt.Sprintf("This node could not join %s %s: %s", text, ago(time.Since(f.time)), f.sentence()))
	}
	return strings.Join(says, " ")
}

// maxRefusals is the maximum number of refusals in the explanation of an
// unknown name. They are only guesses, so more would not help.
const maxRefusals = 3

// ExplainUnknown describes why a name may be unknown to this node. Perhaps a
// node with that name exists, but this node refuses its messages. The sender's
// name cannot be read in a refused message. So the text names the hosts that
// have sent the latest refused messages.
func (l *History) ExplainUnknown(name string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var hints []string
	for host, list := range l.refused.all {
		for _, r := range (*list)[:min(len(*list), maxRefusals-len(hints))] {
			hints = append(hints, fmt.Sprintf("Perhaps it runs on %s. %s", host, r.explain(host)))
		}
	}
	if hints == nil {
		hints = []string{"It has not tried to join through this node: does its process run?"}
	}
	return name + " is unknown to this node: it has not been a member recently. " + strings.Join(hints, " ")
}
