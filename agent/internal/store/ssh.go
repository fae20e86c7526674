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
	// maxSSHConnections leaves half of the port's connections for chunk transfers.
	maxSSHConnections = maxConnections / 2
	// maxSSHConnectionsPerConsumer matches the number of streams that the daemon allows each consumer.
	maxSSHConnectionsPerConsumer = 64
)

// sshRoute names a consumer, and the address of the pod agent to which their SSH connection is relayed.
type sshRoute struct{ Consumer, Address string }

// sshRelay forwards a connection to a pod if the server name in its TLS ClientHello is a valid ticket. TLS is
// terminated in the pod, so the store sees no plaintext.
type sshRelay struct {
	routes tickets.Set[sshRoute]

	lock           sync.Mutex // lock guards the fields below.
	openCount      int
	openByConsumer map[string]int
}

// issueTicket returns a single-use ticket for one SSH connection to a pod.
func (r *sshRelay) issueTicket(_ context.Context, to sshRoute) (any, error) {
	return r.routes.Issue(to), nil
}

// errRelayed aborts the store's own TLS handshake on a connection that was relayed to a pod.
var errRelayed = errors.New("the connection was a pod's")

// relayIfTicketed is the tls.Config.GetConfigForClient hook. If the client sends a relay ticket as its SNI
// name, the hook relays the connection to a pod, and blocks until the session ends. Otherwise the handshake
// continues as usual.
func (s *service) relayIfTicketed(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	client := hello.Conn.(*recordingConn)
	received := client.stopRecording()
	to, isValid := s.relay.routes.Redeem(hello.ServerName)
	if !isValid {
		return nil, nil
	}
	s.clients.markAuthenticated(client)
	// Close the connection before returning, or the TLS server would write an alert into the relayed stream.
	defer client.Close()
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
	r.openByConsumer[consumer]--
	if r.openByConsumer[consumer] == 0 {
		delete(r.openByConsumer, consumer)
	}
}

// openTunnel connects to a pod's agent, upgrades the connection to TLS, and replays the client's ClientHello.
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

// spliceBothWays copies data in both directions until the pod closes its connection. If the client closes
// first, the pod gets idleTimeout to finish. TCP keep-alives detect dead peers.
func spliceBothWays(client, pod *net.TCPConn, count func(bytes int64)) {
	defer pod.Close()
	go func() {
		_ = rawio.Splice(pod, client, count)
		_ = pod.CloseWrite()
		deadline := time.Now().Add(idleTimeout)
		_ = pod.SetDeadline(deadline)
		_ = client.SetDeadline(deadline)
	}()
	_ = rawio.Splice(client, pod, count)
}

// recordingListener accepts connections that record what is read from them, so that the ClientHello can be
// replayed to a pod.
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
	// received stays small, because crypto/tls rejects a ClientHello of more than 64 KiB.
	received  []byte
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
