package main

import (
	"context"
	"strings"
	"testing"
)

// The node logs the error of its check.
func TestDatabaseErrorHidesPassword(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so that nothing is looked up or dialed
	for _, value := range []string{"postgres://ops:Xq7@db:5432/jobs", "ops:Xq7@tcp(db:3306)/jobs", "host=db password=Xq7"} {
		*database = value
		if err := pingDatabase(ctx); err == nil || strings.Contains(err.Error(), "Xq7") || !strings.Contains(err.Error(), "host:port") {
			t.Errorf("%s: got %v", value, err)
		}
	}
}
