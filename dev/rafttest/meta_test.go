package rafttest

import (
	"encoding/json"

	"github.com/memberlist/memberlist"
)

// meta is what a member tells the others about itself.
type meta struct {
	HTTPPort int    `json:",omitempty"`
	RaftAddr string `json:",omitempty"`
}

// metaOf returns a member's metadata, which is empty if it is not valid.
func metaOf(member *memberlist.Node) (m meta) {
	if json.Unmarshal(member.Meta, &m) != nil {
		return meta{}
	}
	return m
}
