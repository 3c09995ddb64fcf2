//go:build !linux

package netnstest

import "testing"

func TestEightHosts(t *testing.T) { t.Skip("requires network namespaces, which only Linux has") }
