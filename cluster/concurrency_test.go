package cluster

import (
	"context"
	"fmt"
	"iter"
	"reflect"
	"sync"
	"testing"
	"time"
)

// argumentsFor returns arguments with which a method does some of its work.
func argumentsFor(ctx context.Context, n *Node, method reflect.Type) (args []reflect.Value) {
	samples := []any{ctx, n, "n0", 1, ListKeys, oldKey, []string{"n0"}, map[string]string{"role": "web"}}
	for i := range method.NumIn() {
		typ := method.In(i)
		arg := reflect.Zero(typ)
		if typ.Kind() == reflect.Func {
			arg = reflect.MakeFunc(typ, func([]reflect.Value) []reflect.Value { return zeroResults(typ) })
		}
		for _, sample := range samples {
			if reflect.TypeOf(sample).AssignableTo(typ) {
				arg = reflect.ValueOf(sample)
			}
		}
		args = append(args, arg)
	}
	if method.IsVariadic() {
		return args[:len(args)-1]
	}
	return args
}

func zeroResults(f reflect.Type) (results []reflect.Value) {
	for i := range f.NumOut() {
		results = append(results, reflect.Zero(f.Out(i)))
	}
	return results
}

// callAndRange calls a method, and reads the sequences that it returns.
func callAndRange(ctx context.Context, n *Node, method reflect.Value) {
	ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	for _, result := range method.Call(argumentsFor(ctx, n, method.Type())) {
		if result.Kind() == reflect.Func && result.Type().CanSeq() && !result.IsNil() {
			for range result.Seq() {
			}
		}
	}
}

// methodsOf yields the exported methods of values, except Start and Close.
func methodsOf(values ...any) iter.Seq[reflect.Value] {
	return func(yield func(reflect.Value) bool) {
		for _, value := range values {
			v := reflect.ValueOf(value)
			for i := range v.NumMethod() {
				if name := v.Type().Method(i).Name; name != "Start" && name != "Close" && !yield(v.Method(i)) {
					return
				}
			}
		}
	}
}

// Each method is called while a node starts, runs and closes. None may panic or
// hang, and the race detector must find nothing. The methods are listed by
// reflection, so that new ones are included.
func TestWholeAPIDuringStartAndClose(t *testing.T) {
	t.Parallel()
	for i, closeAfter := range []time.Duration{0, time.Millisecond, 300 * time.Millisecond} {
		run(t, 0, func(t *testing.T, c *testCluster) {
			c.startEncrypted("n0")
			c.opts.Dir, c.opts.Rejoin = t.TempDir(), true
			n := c.newWith(fmt.Sprint("racing", i), encrypted)
			values := []any{
				n, OpenMap[int](n, "m"), OpenMemberMap[int](n, "mm"), OpenTopic[int](n, "t"),
				OpenShards(n, "s", 4, WithSplitBrain()), n.Quorum([]string{"n0"}, time.Second), Query[int, int]{Name: "q"},
			}
			var calls sync.WaitGroup
			for method := range methodsOf(values...) {
				calls.Go(func() {
					for begun := time.Now(); time.Since(begun) < closeAfter+100*time.Millisecond; time.Sleep(20 * time.Millisecond) {
						callAndRange(t.Context(), n, method)
					}
				})
			}
			calls.Go(func() { _ = n.Start(t.Context()) })
			time.Sleep(closeAfter)
			_ = n.Close()
			calls.Wait()
		})
	}
}
