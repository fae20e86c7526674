package mesh

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// Sizes in bytes of an address with a port, and of an answer, which begins with an error's number.
const (
	questionSize = 6
	answerSize   = 1 + questionSize
)

// Ask returns a function that asks `Answer`, which runs in the pod's other container.
func Ask(socket string) func(netip.AddrPort) (netip.AddrPort, syscall.Errno) {
	return func(to netip.AddrPort) (netip.AddrPort, syscall.Errno) {
		if host := to.Addr().As4(); host[0] != 127 || host[1] == 0 {
			return to, 0
		}
		conn, err := net.Dial("unix", socket)
		if err != nil {
			return to, syscall.ENETDOWN
		}
		defer conn.Close()
		question, _ := to.MarshalBinary()
		answer := make([]byte, answerSize)
		if _, err := conn.Write(question); err != nil {
			return to, syscall.ENETDOWN
		}
		if _, err := io.ReadFull(conn, answer); err != nil {
			return to, syscall.ENETDOWN
		}
		instead := to
		instead.UnmarshalBinary(answer[1:])
		return instead, syscall.Errno(answer[0])
	}
}

// Answer answers `Ask` until the listener closes.
func (m *Mesh) Answer(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // There are too many open files.
			time.Sleep(10 * time.Millisecond)
			continue
		}
		go func() {
			defer conn.Close()
			conn.SetReadDeadline(time.Now().Add(handshakeWithin))
			question := make([]byte, questionSize)
			var to netip.AddrPort
			if _, err := io.ReadFull(conn, question); err != nil || to.UnmarshalBinary(question) != nil {
				return
			}
			instead, number := m.Lead(to)
			answer, _ := instead.MarshalBinary()
			conn.Write(append([]byte{byte(number)}, answer...))
		}()
	}
}
