package memnet

// UDPSubstitute is implemented by the transports that embed LikeUDP. A node
// usually trusts the source addresses of a custom transport. It distrusts those
// of a UDPSubstitute, like those of UDP, so tests run what programs run.
type UDPSubstitute interface{ isLikeUDP() }

// LikeUDP implements UDPSubstitute. It adds no exported name to a transport.
type LikeUDP struct{}

func (LikeUDP) isLikeUDP() {}
