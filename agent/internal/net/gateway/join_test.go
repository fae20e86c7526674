package gateway

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// pair returns both ends of a connection.
func pair(t *testing.T) (dialed, accepted *net.TCPConn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	one, err := net.Dial("tcp", listener.Addr().String())
	must(t, err)
	other, err := listener.Accept()
	must(t, err)
	t.Cleanup(func() { one.Close(); other.Close() })
	return one.(*net.TCPConn), other.(*net.TCPConn)
}

func TestFewBytesCountWhileTheConnectionIsOpen(t *testing.T) {
	worker, near := pair(t)
	server, far := pair(t)
	var received atomic.Int64
	go Join(near, far, func(int64) {}, func(bytes int64) { received.Add(bytes) })
	const size = 190_000
	go server.Write(make([]byte, size))
	_, err := io.CopyN(io.Discard, worker, size)
	must(t, err)
	for begun := time.Now(); received.Load() != size; time.Sleep(time.Millisecond) {
		if time.Since(begun) > time.Minute {
			t.Fatalf("%d of %d bytes count", received.Load(), size)
		}
	}
}
