package sockets

// The messages and constants in this file are described in netlink(7) and
// rtnetlink(7).

import (
	"encoding/binary"
	"iter"
	"net/netip"
	"syscall"
)

const (
	ndmsgLen      = 12 // struct ndmsg
	ndmIndex      = 4  // offset of ndm_ifindex
	ndmState      = 8  // offset of ndm_state
	nudIncomplete = 1
	ndaDst        = 1
	rtaVia        = 18 // a gateway of another address family; its value begins with two bytes for the family
)

// unresolvedNeighbors returns the hosts whose link-layer addresses the system is
// looking for. Each is also included without its interface.
func unresolvedNeighbors() map[neighbor]bool {
	answer, err := syscall.NetlinkRIB(syscall.RTM_GETNEIGH, syscall.AF_UNSPEC)
	if err != nil {
		return nil
	}
	found := make(map[neighbor]bool)
	messages, _ := syscall.ParseNetlinkMessage(answer)
	for _, m := range messages {
		if m.Header.Type != syscall.RTM_NEWNEIGH || len(m.Data) < ndmsgLen ||
			binary.NativeEndian.Uint16(m.Data[ndmState:]) != nudIncomplete {
			continue
		}
		for kind, value := range attributes(m.Data[ndmsgLen:]) {
			if addr, ok := netip.AddrFromSlice(value); ok && kind == ndaDst {
				found[neighbor{addr, binary.NativeEndian.Uint32(m.Data[ndmIndex:])}] = true
				found[neighbor{addr: addr}] = true
			}
		}
	}
	return found
}

// nextHop returns the gateway of the route between two addresses. It returns the
// destination itself if there is none, or if the route is not known. from may be
// unspecified.
func nextHop(from, to netip.Addr) neighbor {
	var gateway neighbor
	for kind, value := range attributes(askRoute(from, to)) {
		switch {
		case kind == syscall.RTA_GATEWAY:
			gateway.addr, _ = netip.AddrFromSlice(value)
		case kind == rtaVia && len(value) > 2:
			gateway.addr, _ = netip.AddrFromSlice(value[2:])
		case kind == syscall.RTA_OIF && len(value) == 4:
			gateway.link = binary.NativeEndian.Uint32(value)
		}
	}
	if !gateway.addr.IsValid() {
		return neighbor{addr: to.WithZone("")}
	}
	return gateway
}

// askRoute returns the attributes of the route that the system selects, or nil.
// It does not wait: the kernel has queued its answer when the request is sent.
func askRoute(from, to netip.Addr) []byte {
	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_RAW|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, syscall.NETLINK_ROUTE)
	if err != nil {
		return nil
	}
	defer syscall.Close(fd)
	if syscall.Sendto(fd, routeRequest(from, to), 0, &syscall.SockaddrNetlink{Family: syscall.AF_NETLINK}) != nil {
		return nil
	}
	answer := make([]byte, 1024) // one route takes a few hundred bytes at most
	n, err := syscall.Read(fd, answer)
	if err != nil {
		return nil
	}
	messages, _ := syscall.ParseNetlinkMessage(answer[:n])
	if len(messages) == 0 || messages[0].Header.Type != syscall.RTM_NEWROUTE || len(messages[0].Data) < syscall.SizeofRtMsg {
		return nil
	}
	return messages[0].Data[syscall.SizeofRtMsg:]
}

// routeRequest returns an RTM_GETROUTE message.
func routeRequest(from, to netip.Addr) []byte {
	route := syscall.RtMsg{Family: syscall.AF_INET6, Dst_len: uint8(to.BitLen())}
	if to.Is4() {
		route.Family = syscall.AF_INET
	}
	attrs := appendAttribute(nil, syscall.RTA_DST, to.AsSlice())
	if !from.IsUnspecified() && from.BitLen() == to.BitLen() { // rules may select the route by the source
		route.Src_len = route.Dst_len
		attrs = appendAttribute(attrs, syscall.RTA_SRC, from.AsSlice())
	}
	head := syscall.NlMsghdr{
		Len:  uint32(syscall.SizeofNlMsghdr + syscall.SizeofRtMsg + len(attrs)),
		Type: syscall.RTM_GETROUTE, Flags: syscall.NLM_F_REQUEST,
	}
	request, _ := binary.Append(nil, binary.NativeEndian, head) // fails only for types without a fixed size
	request, _ = binary.Append(request, binary.NativeEndian, route)
	return append(request, attrs...)
}

// appendAttribute appends a struct rtattr and its value, whose length must be a
// multiple of 4.
func appendAttribute(b []byte, kind uint16, value []byte) []byte {
	b = binary.NativeEndian.AppendUint16(b, uint16(syscall.SizeofRtAttr+len(value)))
	return append(binary.NativeEndian.AppendUint16(b, kind), value...)
}

// attributes returns the types and values of a sequence of struct rtattr.
func attributes(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for len(b) >= syscall.SizeofRtAttr {
			size, kind := int(binary.NativeEndian.Uint16(b)), binary.NativeEndian.Uint16(b[2:])
			if size < syscall.SizeofRtAttr || size > len(b) || !yield(kind, b[syscall.SizeofRtAttr:size]) {
				return
			}
			padded := (size + syscall.RTA_ALIGNTO - 1) / syscall.RTA_ALIGNTO * syscall.RTA_ALIGNTO
			b = b[min(padded, len(b)):]
		}
	}
}
