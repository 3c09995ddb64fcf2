//go:build memberlist_noreconnect

package memberlist

// withBuildTags switches reconnects off in a default configuration.
func withBuildTags(conf *Config) *Config {
	conf.ReconcileTimeout = 0
	return conf
}
