// Package outboxtest tests whole clusters that use an Outbox, through the API and
// in virtual time. Periodic push/pulls are off, so they repair nothing.
package outboxtest
