package main

import (
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestMain(m *testing.M) {
	longtest.SeedSamples()
	m.Run()
}
