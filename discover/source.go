package discover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/core/join"
	"github.com/memberlist/memberlist/internal/util/text"
)

// Source returns the addresses of possible members in the form that
// memberlist.Join accepts: "[name/]host[:port]", or several of them with commas
// between them. Each Run calls it repeatedly, from one goroutine at a time. Empty
// strings are ignored. Several nodes can share the sources of this package.
type Source func(ctx context.Context) ([]string, error)

var errNoSource = errors.New("discover: the source is nil")

// Static returns a source that always returns the given addresses. They may
// contain host names whose IP addresses change, because Run resolves host names
// after each call.
func Static(addrs ...string) Source {
	addrs = slices.Clone(addrs)
	return func(context.Context) ([]string, error) { return addrs, nil }
}

// SRV returns a source that looks up DNS service records, such as
// "_gossip._tcp.shop.example". It returns only the targets with the lowest
// priority value (RFC 2782). Targets with a higher value, such as those of a
// standby site, usually have a cluster of their own, which must not be merged
// with this one.
func SRV(name string) Source {
	return func(ctx context.Context) ([]string, error) {
		records, err := join.LookUp(func(r *net.Resolver) ([]*net.SRV, error) {
			_, records, err := r.LookupSRV(ctx, "", "", strings.TrimSpace(name))
			return records, err
		})
		if len(records) == 0 {
			return nil, err
		}
		if err != nil {
			slog.WarnContext(ctx, "memberlist: some SRV records are invalid", "error", err)
		}
		// RFC 2782: the target "." means that the service is not available.
		records = slices.DeleteFunc(records, func(r *net.SRV) bool { return r.Target == "." })
		if len(records) == 0 {
			return nil, fmt.Errorf("the SRV record of %s says that the service is not available", name)
		}
		var addrs []string
		for _, r := range records { // package net has sorted them by priority
			if r.Priority == records[0].Priority {
				addrs = append(addrs, net.JoinHostPort(r.Target, strconv.Itoa(int(r.Port))))
			}
		}
		return addrs, nil
	}
}

// File returns a source that reads a text file with one address per line. A
// comment begins with a number sign (#) and extends to the end of the line. The
// encoding is UTF-8, or UTF-16 with a byte order mark. A file of more than 16 MiB
// is an error.
func File(path string) Source {
	path = text.Path(path)
	return func(context.Context) ([]string, error) {
		content, err := text.ReadFile(path)
		if err != nil {
			return nil, err
		}
		decoded, err := text.Decode(content)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		var addrs []string
		for _, line := range text.Lines(decoded) {
			line, _, _ = strings.Cut(line, "#")
			if line = strings.TrimSpace(line); line != "" {
				addrs = append(addrs, line)
			}
		}
		return addrs, nil
	}
}

// Merge returns a source that returns the addresses of all given sources. It
// calls them concurrently. It returns an error if all of them do, or if one does
// and the others have no address. Otherwise it logs the error of a source to
// slog.Default, once until that source succeeds.
//
// While one source fails, a new node that keeps state starts no cluster: see
// Config.MayStartEmpty. A file or a DNS name that does not exist causes no such wait.
func Merge(sources ...Source) Source {
	sources = slices.Clone(sources)
	for i, source := range sources {
		if source == nil {
			sources[i] = func(context.Context) ([]string, error) { return nil, errNoSource }
		}
	}
	// Whether the latest call of each source has failed; the texts of errors may contain
	// changing port numbers. Several nodes of a process may share the merged source.
	failed := make([]atomic.Bool, len(sources))
	return func(ctx context.Context) ([]string, error) {
		found, errs := make([][]string, len(sources)), make([]error, len(sources))
		var calls sync.WaitGroup
		for i, source := range sources {
			calls.Go(func() { found[i], errs[i] = source(ctx) })
		}
		calls.Wait()
		if len(sources) > 0 && !slices.Contains(errs, nil) {
			return nil, fmt.Errorf("all sources failed: %w", errors.Join(errs...))
		}
		addrs := slices.Concat(found...)
		if err := errors.Join(errs...); err != nil && len(join.SplitList(addrs)) == 0 {
			return nil, err // without addresses, the node would start a cluster
		}
		for i, err := range errs {
			if hadFailed := failed[i].Swap(err != nil); err != nil && !hadFailed {
				slog.WarnContext(ctx, "memberlist: one of several sources of addresses has failed", "source", i+1, "error", err)
			}
			join.ReportGap(ctx, err)
		}
		slices.Sort(addrs)
		return slices.Compact(addrs), nil
	}
}
