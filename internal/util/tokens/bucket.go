// Package tokens has a token bucket that reads no clock.
package tokens

import "time"

// maxCost prevents overflows.
const maxCost = 24 * time.Hour

// Cost returns the time in which a rate per second yields an amount.
func Cost(amount int, rate float64) time.Duration {
	return time.Duration(min(float64(amount)/rate, maxCost.Seconds()) * float64(time.Second))
}

// A Bucket is a token bucket whose tokens are units of time: it gains one second
// per second, up to a capacity. The zero value is full.
type Bucket struct {
	paidAt time.Time
}

// PaidAt returns until when the bucket is in debt, which may be in the past.
func (b *Bucket) PaidAt() time.Time { return b.paidAt }

// Spend takes cost from the bucket, even if that leaves it in debt.
func (b *Bucket) Spend(now time.Time, cost, capacity time.Duration) {
	if full := now.Add(-capacity); b.paidAt.Before(full) {
		b.paidAt = full
	}
	b.paidAt = b.paidAt.Add(cost)
}

// TrySpend takes cost only if the bucket has that much, and reports whether it has.
func (b *Bucket) TrySpend(now time.Time, cost, capacity time.Duration) bool {
	after := *b
	after.Spend(now, cost, capacity)
	if after.paidAt.After(now) {
		return false
	}
	*b = after
	return true
}
