package mesh

import (
	"context"
	"net"
	"syscall"
	"time"
)

// RelaxTimers lets the timers of this process be a millisecond late (prctl(2), PR_SET_TIMERSLACK). While a program
// moves bytes, Go's monitor thread wakes every 20 µs, which costs a tenth of the rate on a virtual machine.
func RelaxTimers() {
	syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(time.Millisecond), 0)
}

// Unpace is a dialer's Control that lets a connection over a short way send at once. BBR, the default of some kernels, sets a timer
// for each packet. The kernel keeps that timer if BBR is replaced after the handshake. Every kernel has Reno.
func Unpace(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(number uintptr) {
		syscall.SetsockoptString(int(number), syscall.IPPROTO_TCP, syscall.TCP_CONGESTION, "reno")
	})
}

// Listen listens for connections that send at once: see Unpace.
func Listen(network, address string) (net.Listener, error) {
	settings := net.ListenConfig{Control: Unpace}
	settings.SetMultipathTCP(false)
	return settings.Listen(context.Background(), network, address)
}
