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
	maxSSHConnections = maxConnections / 2
	// As many as the streams that the daemon allows a consumer.
	maxSSHConnectionsPerConsumer = 64
)

// route is where a consumer's ssh connection leads: `Address` is that of a pod's agent.
type sshRoute struct{ Consumer, Address string }

// relay passes a connection whose TLS hello has a ticket as its server name on to a pod. TLS ends there, not in the store.
type sshRelay struct {
	routes tickets.Set[sshRoute]

	lock       sync.Mutex // Guards the fields below.
	openCount       int
	openByConsumer map[string]int
}

// issue returns the ticket for a route.
func (r *sshRelay) issueTicket(_ context.Context, to sshRoute) (any, error) { return r.routes.Issue(to), nil }

var errRelayed = errors.New("the connection was a pod's")

// divert is tls.Config.GetConfigForClient for the connections of a `recording` listener. With a ticket, it returns when the session has ended.
func (s *service) relayIfTicketed(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	client := hello.Conn.(*recordingConn)
	received := client.stopRecording()
	to, isValid := s.relay.routes.Redeem(hello.ServerName)
	if !isValid {
		return nil, nil
	}
	s.clients.markAuthenticated(client)
	defer client.Close() // Before TLS sends its alert.
	if s.relay.acquireSlot(to.Consumer) {
		defer s.relay.releaseSlot(to.Consumer)
		if pod, err := openTunnel(to.Address, received); err == nil {
			_ = client.SetDeadline(time.Time{})
			spliceBothWays(client.TCPConn, pod, func(bytes int64) { s.countTraffic(&s.relayedBytes, bytes) })
		}
	}
	return nil, errRelayed
}

func (r *sshRelay) acquireSlot(consumer string) bool {
	r.lock.Lock()
	defer r.lock.Unlock()
	if r.openCount >= maxSSHConnections || r.openByConsumer[consumer] >= maxSSHConnectionsPerConsumer {
		return false
	}
	if r.openByConsumer == nil {
		r.openByConsumer = map[string]int{}
	}
	r.openCount++
	r.openByConsumer[consumer]++
	return true
}

func (r *sshRelay) releaseSlot(consumer string) {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.openCount--
	if r.openByConsumer[consumer]--; r.openByConsumer[consumer] == 0 {
		delete(r.openByConsumer, consumer)
	}
}

// openTunnel makes an agent expect TLS, and sends it the client's hello.
func openTunnel(address string, hello []byte) (*net.TCPConn, error) {
	pod, err := (&net.Dialer{Timeout: handshakeTimeout, Control: mesh.Unpace}).Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	_ = pod.SetDeadline(time.Now().Add(handshakeTimeout))
	_, _ = io.WriteString(pod, "POST /tunnel HTTP/1.1\r\nHost: agent\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(pod, maxMessageBytes)), nil)
	if err == nil && response.StatusCode != http.StatusSwitchingProtocols {
		err = errors.New(response.Status)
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
func spliceBothWays(client, pod *net.TCPConn, count func(bytes int64)) {
	defer pod.Close()
	go func() {
		_ = rawio.Splice(pod, client, count)
		_ = pod.CloseWrite()
		deadline := time.Now().Add(idleTimeout)
		_, _ = pod.SetDeadline(deadline), client.SetDeadline(deadline)
	}()
	_ = rawio.Splice(client, pod, count)
}

// recording is a listener whose connections keep their first bytes, which TLS has read when it knows the server name.
type recordingListener struct{ *net.TCPListener }

func (l recordingListener) Accept() (net.Conn, error) {
	conn, err := l.AcceptTCP()
	if err != nil {
		return nil, err
	}
	return &recordingConn{TCPConn: conn}, nil
}

type recordingConn struct {
	*net.TCPConn
	received  []byte // TLS refuses a hello of more than 64 KiB.
	isStopped bool
}

func (c *recordingConn) Read(buffer []byte) (int, error) {
	length, err := c.TCPConn.Read(buffer)
	if !c.isStopped {
		c.received = append(c.received, buffer[:length]...)
	}
	return length, err
}

func (c *recordingConn) stopRecording() []byte {
	received := c.received
	c.received, c.isStopped = nil, true
	return received
}
