//go:build memberlist_fastcrash

package memberlist

func init() { fastCrash = true }
