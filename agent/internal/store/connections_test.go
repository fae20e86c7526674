package store

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"testing"
)

func TestTicketsWorkWhileOneHostFloodsThePort(t *testing.T) {
	secret := []byte("secret")
	listening, err := (&service{}).listen(t.Context(), listenRequest{Host: "127.0.0.1", Secret: secret})
	must(t, err)
	dialFrom := func(host string) net.Conn {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
		conn, err := dialer.Dial("tcp", fmt.Sprint("127.0.0.1:", listening.(map[string]any)["port"]))
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		return tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
	}
	showTicket := func(conn net.Conn) {
		t.Helper()
		fmt.Fprintf(conn, "HEAD / HTTP/1.1\r\nHost: store\r\nAuthorization: Bearer ada %s\r\n\r\n", ChunkID(deriveKey(secret, "ticket ada")))
		response, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: http.MethodHead})
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatal(response, err)
		}
	}
	behindSameRouter := dialFrom("127.0.0.2")
	showTicket(behindSameRouter)
	for range maxConnections + 50 {
		dialFrom("127.0.0.2")
	}
	showTicket(dialFrom("127.0.0.1"))
	showTicket(dialFrom("127.0.0.2"))
	showTicket(behindSameRouter)
}

type fakeConn struct {
	net.Conn
	host     string
	isClosed bool
}

func (c *fakeConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(c.host), 1))
}

func (c *fakeConn) Close() error {
	c.isClosed = true
	return nil
}

func TestAFloodEvictsNoOtherHostsTransfers(t *testing.T) {
	for name, flood := range map[string]struct {
		hosts     string
		hasTicket bool
	}{
		"a customer with many addresses": {"2001:db8::%x", true},
		"many strangers":                 {"2001:db8:%x::1", false},
	} {
		t.Run(name, func(t *testing.T) {
			var all connectionLimiter
			connect := func(host string, hasTicket bool) *fakeConn {
				conn := &fakeConn{host: host}
				all.add(conn)
				if hasTicket {
					all.markAuthenticated(conn)
				}
				return conn
			}
			others := []*fakeConn{connect("192.0.2.1", true), connect("192.0.2.1", true)}
			for i := range maxConnections + 50 {
				connect(fmt.Sprintf(flood.hosts, i), flood.hasTicket)
			}
			for _, conn := range append(others, connect("192.0.2.2", false)) {
				if conn.isClosed {
					t.Errorf("%s lost a connection", conn.host)
				}
			}
			if len(all.open) != maxConnections {
				t.Errorf("%d connections are open", len(all.open))
			}
		})
	}
}
