package door

import (
	"net"
	"os"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// From linux/tcp.h, which package syscall leaves out.
const (
	userTimeout    = 18 // TCP_USER_TIMEOUT, in milliseconds.
	longestRetries = 44 // TCP_RTO_MAX_MS, from Linux 6.15 on.
)

// endure lets a connection survive a break of minutes, and go on within seconds after it. Small packets in between keep routers from
// forgetting it. If it leaves the site, it gets the machine's own congestion control back, which suits long lines better.
func endure(far *net.TCPConn) {
	far.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 30 * time.Second, Count: 30})
	if socket, err := far.SyscallConn(); err == nil {
		socket.Control(func(number uintptr) {
			syscall.SetsockoptInt(int(number), syscall.IPPROTO_TCP, userTimeout, int((15 * time.Minute).Milliseconds()))
			syscall.SetsockoptInt(int(number), syscall.IPPROTO_TCP, longestRetries, int((4 * time.Second).Milliseconds()))
			if roundTrip(number) > time.Millisecond {
				usual, _ := os.ReadFile("/proc/sys/net/ipv4/tcp_congestion_control")
				syscall.SetsockoptString(int(number), syscall.IPPROTO_TCP, syscall.TCP_CONGESTION, strings.TrimSpace(string(usual)))
			}
		})
	}
}

// roundTrip returns the kernel's estimate for a TCP socket, which begins with that of the handshake.
func roundTrip(socket uintptr) time.Duration {
	info, size := syscall.TCPInfo{}, uint32(syscall.SizeofTCPInfo)
	syscall.Syscall6(syscall.SYS_GETSOCKOPT, socket, syscall.IPPROTO_TCP, syscall.TCP_INFO, uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
	return time.Duration(info.Rtt) * time.Microsecond
}
