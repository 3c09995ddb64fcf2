package link

import "testing"

func TestHugeBundleIsNotPooled(t *testing.T) {
	huge := make([]byte, maxOrderedBatch)
	recycleBundle(&huge)
	for size := -1; size != 0; { // until the pool is empty
		if size = cap(*bundles.Get().(*[]byte)); size >= maxOrderedBatch {
			t.Fatalf("the pool has a buffer of %d bytes", size)
		}
	}
}
