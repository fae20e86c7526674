package gateway

import (
	"net"
	"sync"

	"dekuper.io/agent/internal/net/rawio"
)

// Join copies in both directions until both ends have closed or one breaks. The kernel moves the bytes
// (splice). It calls sent with the number of bytes from near to far, and received with those from far to
// near.
func Join(near, far *net.TCPConn, sent, received func(bytes int64)) {
	var both sync.WaitGroup
	both.Go(func() { pass(far, near, sent) })
	both.Go(func() { pass(near, far, received) })
	both.Wait()
}

func pass(to, from *net.TCPConn, count func(int64)) {
	if rawio.Splice(to, from, count) == nil {
		to.CloseWrite()
		return
	}
	to.Close()
	from.Close()
}
