package mesh

import (
	"crypto/tls"
	"net"
	"sync"

	"dekuper.io/agent/internal/net/rawio"
)

// join copies in both directions until both ends have closed. If one breaks, the other breaks too.
func (m *Mesh) join(task *net.TCPConn, way pipe, rank int) {
	m.lock.Lock()
	far := m.far[rank]
	m.lock.Unlock()
	if far != nil {
		defer far.enter(func() { abort(way); abort(task) })()
		m.connections.Add(1)
		defer m.connections.Add(-1)
	}
	var both sync.WaitGroup
	direction := func(to, from pipe) {
		if copyTo(to, from) == nil {
			to.CloseWrite()
			return
		}
		abort(to)
		abort(from)
	}
	both.Go(func() { direction(way, task) })
	both.Go(func() { direction(task, way) })
	both.Wait()
	task.Close()
	way.Close()
}

// copyTo returns nil after a regular end.
func copyTo(to, from pipe) error {
	if secret, isSecret := to.(*tls.Conn); isSecret {
		return seal(secret, rawio.Conn{TCPConn: from.(*net.TCPConn)})
	}
	if secret, isSecret := from.(*tls.Conn); isSecret {
		return unseal(rawio.Conn{TCPConn: to.(*net.TCPConn)}, secret)
	}
	return rawio.Splice(to.(*net.TCPConn), from.(*net.TCPConn), func(int64) {})
}

// abort closes a connection so that the other end sees an error and not a regular end.
func abort(conn net.Conn) {
	if secret, isTLS := conn.(*tls.Conn); isTLS {
		conn = secret.NetConn() // TLS would announce a regular end.
	}
	if plain, isTCP := conn.(interface{ SetLinger(seconds int) error }); isTCP {
		plain.SetLinger(0)
	}
	conn.Close()
}
