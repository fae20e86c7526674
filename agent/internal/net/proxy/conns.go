package proxy

import (
	"net"
	"sync"
)

// bounded limits the number of accepted connections.
type bounded struct {
	net.Listener
	places chan struct{}
}

func (b bounded) Accept() (net.Conn, error) {
	b.places <- struct{}{}
	conn, err := b.Listener.Accept()
	if err != nil {
		<-b.places
		return nil, err
	}
	return &placed{TCPConn: conn.(*net.TCPConn), leave: sync.OnceFunc(func() { <-b.places })}, nil
}

type placed struct {
	*net.TCPConn
	leave func()
}

func (p *placed) Close() error {
	p.leave()
	return p.TCPConn.Close()
}

// counted counts the bytes of plain requests. Tunnels count theirs separately.
type counted struct {
	net.Conn
	traffic *Traffic
}

func (c counted) Read(into []byte) (int, error) {
	n, err := c.Conn.Read(into)
	c.traffic.Received.Add(int64(n))
	return n, err
}

func (c counted) Write(from []byte) (int, error) {
	n, err := c.Conn.Write(from)
	c.traffic.Sent.Add(int64(n))
	return n, err
}
