package netnstest

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
	"unsafe"
)

// Constants of the Linux headers that package syscall does not define.
const (
	tunSetIff = 0x400454ca // TUNSETIFF
	iffTun    = 0x0001     // IFF_TUN: IP packets without a link layer
	iffNoPI   = 0x1000     // IFF_NO_PI: no header before each packet
)

// device is the name of the TUN device of each host.
const device = "tun0"

// ifreq is the argument of ioctl calls for network interfaces.
type ifreq struct {
	name [syscall.IFNAMSIZ]byte
	data [24]byte // the type depends on the call
}

func newIfreq(name string) (r ifreq) {
	copy(r.name[:], name)
	return r
}

func ioctl(fd int, request uintptr, r *ifreq) error {
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(r))); errno != 0 {
		return errno
	}
	return nil
}

// openTun creates the TUN device in the network namespace of the process.
func openTun() (fd int, err error) {
	fd, err = syscall.Open("/dev/net/tun", syscall.O_RDWR|syscall.O_CLOEXEC|syscall.O_NONBLOCK, 0)
	if err != nil {
		return -1, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	r := newIfreq(device)
	*(*uint16)(unsafe.Pointer(&r.data)) = iffTun | iffNoPI
	if err := ioctl(fd, tunSetIff, &r); err != nil {
		syscall.Close(fd)
		return -1, fmt.Errorf("create a TUN device: %w", err)
	}
	return fd, nil
}

// enableInterface enables an interface. If addr is valid, it first sets the
// address with a /24 netmask.
func enableInterface(name string, addr netip.Addr) error {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(fd)
	if addr.IsValid() {
		if err := setAddr(fd, syscall.SIOCSIFADDR, name, addr.As4()); err != nil {
			return fmt.Errorf("address of %s: %w", name, err)
		}
		if err := setAddr(fd, syscall.SIOCSIFNETMASK, name, [4]byte{255, 255, 255, 0}); err != nil {
			return fmt.Errorf("netmask of %s: %w", name, err)
		}
	}
	r := newIfreq(name)
	*(*uint16)(unsafe.Pointer(&r.data)) = syscall.IFF_UP | syscall.IFF_RUNNING
	if err := ioctl(fd, syscall.SIOCSIFFLAGS, &r); err != nil {
		return fmt.Errorf("enable %s: %w", name, err)
	}
	return nil
}

// setAddr calls ioctl with an IPv4 address or netmask. The data is a
// sockaddr_in: the address family, a port and, from byte 4, the address.
func setAddr(fd int, request uintptr, name string, addr [4]byte) error {
	r := newIfreq(name)
	*(*uint16)(unsafe.Pointer(&r.data)) = syscall.AF_INET
	copy(r.data[4:], addr[:])
	return ioctl(fd, request, &r)
}

// sendTun sends the file descriptor of a TUN device over a Unix socket.
func sendTun(socket *os.File, fd int) error {
	conn, err := net.FileConn(socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	data := []byte{1} // a file descriptor can only be sent together with data
	_, _, err = conn.(*net.UnixConn).WriteMsgUnix(data, syscall.UnixRights(fd), nil)
	return err
}

// receiveTun receives the file descriptor sent by sendTun.
func receiveTun(socket *os.File) (*os.File, error) {
	conn, err := net.FileConn(socket)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	rights := make([]byte, syscall.CmsgSpace(4)) // a file descriptor has 4 bytes
	_, n, _, _, err := conn.(*net.UnixConn).ReadMsgUnix(make([]byte, 1), rights)
	if err != nil {
		return nil, err
	}
	messages, err := syscall.ParseSocketControlMessage(rights[:n])
	if err != nil || len(messages) != 1 {
		return nil, errors.Join(err, errors.New("no file descriptor received"))
	}
	fds, err := syscall.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, err
	}
	if err := syscall.SetNonblock(fds[0], true); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fds[0]), "tun"), nil
}
