package memnet

// LikeUDP marks the transports that embed it as substitutes for UDP. A node
// trusts the source addresses of other custom transports. With these it is as
// careful as with its default transport, so tests run what programs run.
type LikeUDP struct{}

func (LikeUDP) isLikeUDP() {}

// IsLikeUDP reports whether transport embeds LikeUDP, also indirectly.
func IsLikeUDP(transport any) bool {
	_, ok := transport.(interface{ isLikeUDP() })
	return ok
}
