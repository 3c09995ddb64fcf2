package oteltest

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// tracing is the code in the comment of cluster.Propagator, with baggage.
func tracing() cluster.Propagator {
	w3c := propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})
	return cluster.Propagator{
		Inject: func(ctx context.Context, headers map[string]string) {
			w3c.Inject(ctx, propagation.MapCarrier(headers))
		},
		Extract: func(ctx context.Context, headers map[string]string) context.Context {
			return w3c.Extract(ctx, propagation.MapCarrier(headers))
		},
	}
}

var (
	order = cluster.ShardQuery[string, string]{Name: "order"}
	price = cluster.Query[string, string]{Name: "price"}
)

// member is a node with a tracer provider of its own.
type member struct {
	node   *cluster.Node
	shards *cluster.Shards
	tracer trace.Tracer
}

// start starts a member that answers price with the tenant from the baggage.
func start(t *testing.T, network *memberlisttest.Network, name string, spans sdktrace.SpanProcessor) member {
	node := cluster.New(network.Config(name), cluster.Options{Seeds: discover.Static(network.Addr("a")), Propagator: tracing()})
	t.Cleanup(func() { _ = node.Close() })
	m := member{node, cluster.OpenShards(node, "orders", 1, cluster.WithSplitBrain()), sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer(name)}
	err := price.Handle(node, func(ctx context.Context, _, _ string) (string, error) {
		ctx, span := m.tracer.Start(ctx, "price on "+name)
		defer span.End()
		return baggage.FromContext(ctx).Member("tenant").Value(), nil
	})
	if err := errors.Join(err, node.Start(t.Context())); err != nil {
		t.Fatal(err)
	}
	return m
}

// runShard answers order by calling price on the member that the request names.
func (m member) runShard(ctx context.Context, shard cluster.Shard) {
	_ = order.Handle(shard, func(ctx context.Context, _, next string) (string, error) {
		ctx, span := m.tracer.Start(ctx, "order")
		defer span.End()
		return price.Call(ctx, m.node, next, "")
	})
	<-ctx.Done()
}

// "a" calls a shard on "b", whose handler calls "a" or its own member.
func TestOneTraceAcrossMembers(t *testing.T) {
	for _, last := range []string{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			network, spans := testbed.Network(t), tracetest.NewSpanRecorder()
			a, b := start(t, network, "a", spans), start(t, network, "b", spans)
			go b.shards.Run(t.Context(), b.runShard)

			tenant, _ := baggage.Parse("tenant=acme")
			ctx, root := a.tracer.Start(baggage.ContextWithBaggage(t.Context(), tenant), "checkout")
			got, err := order.Call(ctx, a.shards, "key", last)
			root.End()
			if got != "acme" {
				t.Errorf("Call returned %q, %v, want the tenant from the baggage", got, err)
			}
			wantChain(t, spans.Started(), "checkout", "order", "price on "+last)
		})
	}
}

// wantChain checks that each span is the child of the previous one.
func wantChain(t *testing.T, spans []sdktrace.ReadWriteSpan, names ...string) {
	t.Helper()
	if len(spans) != len(names) {
		t.Fatalf("got %d spans, want %q", len(spans), names)
	}
	traceID, parent := spans[0].SpanContext().TraceID(), trace.SpanID{}
	for i, span := range spans {
		if span.Name() != names[i] || span.SpanContext().TraceID() != traceID || span.Parent().SpanID() != parent {
			t.Errorf("got %q in trace %s below %s, want %q in %s below %s",
				span.Name(), span.SpanContext().TraceID(), span.Parent().SpanID(), names[i], traceID, parent)
		}
		parent = span.SpanContext().SpanID()
	}
}
