package testbed

import (
	"io"
	"time"

	"github.com/memberlist/memberlist"
)

// A Preset is one of the library's default configurations.
type Preset int

// The presets.
const (
	LANPreset Preset = iota
	WANPreset
	LocalPreset
)

// DrawPreset returns the preset for the seed of a random test. It takes none of
// the test's random numbers. The seeds of longtest.Found rely on this order.
func DrawPreset(seed uint64) Preset {
	presets := [...]Preset{WANPreset, LANPreset, LANPreset, LocalPreset, LANPreset}
	return presets[seed%uint64(len(presets))]
}

// String returns the preset's name.
func (p Preset) String() string { return [...]string{"LAN", "WAN", "local"}[p] }

// Config returns a new configuration with the preset's settings.
func (p Preset) Config() *memberlist.Config {
	switch p {
	case WANPreset:
		return memberlist.DefaultWANConfig()
	case LocalPreset:
		return memberlist.DefaultLocalConfig()
	}
	return memberlist.DefaultLANConfig()
}

// Scale converts a time of the LAN preset that grows with ProbeInterval.
func (p Preset) Scale(d time.Duration) time.Duration {
	return d * (p.Config().ProbeInterval / LANPreset.Config().ProbeInterval)
}

// PresetConfig returns a configuration for a host with a preset's settings, and
// without a log.
func (b *Bed) PresetConfig(host string, p Preset) *memberlist.Config {
	conf := p.Config()
	conf.Name, conf.Transport, conf.LogOutput = host, b.Transport(host), io.Discard
	conf.DNSConfigPath = "" // no queries to the name server of this machine
	return conf
}
