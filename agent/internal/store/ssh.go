package store

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"dekuper.io/agent/internal/net/mesh"
	"dekuper.io/agent/internal/net/rawio"
	"dekuper.io/agent/internal/net/tickets"
)

const (
	// Half of the connections stay for chunks.
	mostRelayed = mostConnections / 2
	// As many as the streams that the daemon allows a consumer.
	mostRelayedOfOne = 64
)

// route is where a consumer's ssh connection leads: `Address` is that of a pod's agent.
type route struct{ Consumer, Address string }

// relay passes a connection whose TLS hello has a ticket as its server name on to a pod. TLS ends there, not in the store.
type relay struct {
	routes tickets.Set[route]

	lock       sync.Mutex // Guards the fields below.
	open       int
	byConsumer map[string]int
}

// issue returns the ticket for a route.
func (r *relay) issue(_ context.Context, to route) (any, error) { return r.routes.Issue(to), nil }

var errRelayed = errors.New("the connection was a pod's")

// divert is tls.Config.GetConfigForClient for the connections of a `recording` listener. With a ticket, it returns when the session has ended.
func (p *program) divert(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	client := hello.Conn.(*recorded)
	received := client.stop()
	to, isValid := p.relay.routes.Use(hello.ServerName)
	if !isValid {
		return nil, nil
	}
	p.clients.markTicketed(client)
	defer client.Close() // Before TLS sends its alert.
	if p.relay.enter(to.Consumer) {
		defer p.relay.leave(to.Consumer)
		if pod, err := openTunnel(to.Address, received); err == nil {
			_ = client.SetDeadline(time.Time{})
			join(client.TCPConn, pod, func(bytes int64) { p.count(&p.relayed, bytes) })
		}
	}
	return nil, errRelayed
}

func (r *relay) enter(consumer string) bool {
	r.lock.Lock()
	defer r.lock.Unlock()
	if r.open >= mostRelayed || r.byConsumer[consumer] >= mostRelayedOfOne {
		return false
	}
	if r.byConsumer == nil {
		r.byConsumer = map[string]int{}
	}
	r.open++
	r.byConsumer[consumer]++
	return true
}

func (r *relay) leave(consumer string) {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.open--
	if r.byConsumer[consumer]--; r.byConsumer[consumer] == 0 {
		delete(r.byConsumer, consumer)
	}
}

// openTunnel makes an agent expect TLS, and sends it the client's hello.
func openTunnel(address string, hello []byte) (*net.TCPConn, error) {
	pod, err := (&net.Dialer{Timeout: handshakeWithin, Control: mesh.Unpace}).Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	_ = pod.SetDeadline(time.Now().Add(handshakeWithin))
	_, _ = io.WriteString(pod, "POST /tunnel HTTP/1.1\r\nHost: agent\r\n\r\n")
	answer, err := http.ReadResponse(bufio.NewReader(io.LimitReader(pod, mostWords)), nil)
	if err == nil && answer.StatusCode != http.StatusSwitchingProtocols {
		err = errors.New(answer.Status)
	}
	if err == nil {
		_, err = pod.Write(hello)
	}
	if err != nil {
		pod.Close()
		return nil, err
	}
	_ = pod.SetDeadline(time.Time{})
	return pod.(*net.TCPConn), nil
}

// join returns when the pod has ended the connection, or has not done so in time after the client. Keep-alives find a side that has vanished.
func join(client, pod *net.TCPConn, count func(bytes int64)) {
	defer pod.Close()
	go func() {
		_ = rawio.Splice(pod, client, count)
		_ = pod.CloseWrite()
		end := time.Now().Add(silentFor)
		_, _ = pod.SetDeadline(end), client.SetDeadline(end)
	}()
	_ = rawio.Splice(client, pod, count)
}

// recording is a listener whose connections keep their first bytes, which TLS has read when it knows the server name.
type recording struct{ *net.TCPListener }

func (l recording) Accept() (net.Conn, error) {
	conn, err := l.AcceptTCP()
	if err != nil {
		return nil, err
	}
	return &recorded{TCPConn: conn}, nil
}

type recorded struct {
	*net.TCPConn
	received  []byte // TLS refuses a hello of more than 64 KiB.
	isStopped bool
}

func (c *recorded) Read(into []byte) (int, error) {
	length, err := c.TCPConn.Read(into)
	if !c.isStopped {
		c.received = append(c.received, into[:length]...)
	}
	return length, err
}

func (c *recorded) stop() []byte {
	received := c.received
	c.received, c.isStopped = nil, true
	return received
}
