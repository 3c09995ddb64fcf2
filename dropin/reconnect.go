//go:build !memberlist_noreconnect

package memberlist

// withBuildTags returns a default configuration unchanged. See noreconnect.go.
func withBuildTags(conf *Config) *Config { return conf }
