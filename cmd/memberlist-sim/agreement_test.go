package main

import (
	"testing"
	"time"
)

func TestAgreementRows(t *testing.T) {
	for slowest, want := range map[time.Duration]string{
		3 * time.Second: "| event | 2.0 s | under 0.25 s |\n",
		4 * time.Second: "| event | 2.0 s | under 0.25 s |\n| event, slowest run | 4.0 s | under 0.25 s |\n",
	} {
		if got := agreementRows("event", [][]time.Duration{{0, 2 * time.Second, slowest}, {0}}); got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	}
}
