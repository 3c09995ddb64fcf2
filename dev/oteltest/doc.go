// Package oteltest tests cluster.Propagator with the OpenTelemetry SDK. It is a
// module of its own, so that the library does not depend on OpenTelemetry.
package oteltest
