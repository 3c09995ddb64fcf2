package memnet

// UDPSubstitute is implemented by the transports that embed LikeUDP. A node
// trusts the source addresses of other custom transports. With these it is as
// careful as with its default transport, so tests run what programs run.
type UDPSubstitute interface{ isLikeUDP() }

// LikeUDP implements UDPSubstitute. It adds no exported name to a transport.
type LikeUDP struct{}

func (LikeUDP) isLikeUDP() {}
