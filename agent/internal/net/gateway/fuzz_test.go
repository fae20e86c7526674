package gateway

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"testing"
)

// scriptedConn is a connection in memory, which records what it is sent and plays back a reply.
type scriptedConn struct {
	net.Conn
	reply *strings.Reader
	sent  bytes.Buffer
}

func (c *scriptedConn) Read(into []byte) (int, error)  { return c.reply.Read(into) }
func (c *scriptedConn) Write(data []byte) (int, error) { return c.sent.Write(data) }
func (c *scriptedConn) Close() error                   { return nil }

var (
	connectRequest = regexp.MustCompile(`^CONNECT (\S+) HTTP/1.1\r\nHost: \S+\r\n\r\n$`)
	listedTarget   = regexp.MustCompile(`(?s)^\[?(example\.org|.*\.example\.com)\.?\]?:\d+$`)
)

// FuzzGateway chooses a task's request, the name server's answer and the reply of the provider's proxy. The
// gateway must connect only to public addresses of the task's hosts. No socket is opened.
func FuzzGateway(f *testing.F) {
	own := netip.MustParseAddr("88.99.1.2")
	for _, text := range []string{publicAddress, "10.0.0.1", "2606:4700::1", own.String(), "64:ff9b::88.99.1.2"} {
		answer := netip.MustParseAddr(text).AsSlice()
		f.Add("a.example.com:443", false, answer, "")
		f.Add("EXAMPLE.org.:025", false, answer, "")
		f.Add(net.JoinHostPort(text, "80"), true, answer, "HTTP/1.1 200 OK\r\nVia: a\r\n\r\nhello")
	}
	f.Fuzz(func(t *testing.T, target string, allowsAll bool, answer []byte, proxyReply string) {
		conn, destination := &scriptedConn{reply: strings.NewReader(proxyReply)}, ""
		server := &Server{
			Names: []string{"example.org", "*.example.com"},
			Own:   []netip.Addr{own},
			Resolve: func(context.Context, string, string) ([]netip.Addr, error) {
				if address, ok := netip.AddrFromSlice(answer); ok {
					return []netip.Addr{address}, nil
				}
				return nil, &net.DNSError{IsNotFound: true}
			},
			Dial: func(_ context.Context, _, address string) (net.Conn, error) {
				destination = address
				return conn, nil
			},
		}
		if allowsAll {
			server.Names = []string{"*"}
		}
		if proxyReply != "" {
			server.Upstream.Addresses = []netip.AddrPort{netip.MustParseAddrPort("10.0.0.8:3128")}
		}
		if opened, err := server.open(target, server.Names); (opened == nil) == (err == nil) {
			t.Fatalf("got %v and %v", opened, err)
		}
		if destination == "" {
			return
		}
		if proxyReply != "" {
			request := connectRequest.FindStringSubmatch(conn.sent.String())
			if request == nil {
				t.Fatalf("the proxy was sent %q", &conn.sent)
			}
			destination = request[1]
			_, body, _ := strings.Cut(proxyReply, "\r\n\r\n")
			if unread := conn.reply.Len(); unread < len(body) || len(proxyReply)-unread > maxProxyHeaderBytes {
				t.Errorf("only %d bytes of the proxy's reply are unread", unread)
			}
		}
		reached, err := netip.ParseAddrPort(destination)
		must(t, err)
		address := reached.Addr().Unmap()
		if nat64.Contains(address) {
			address, _ = netip.AddrFromSlice(address.AsSlice()[12:])
		}
		isListed := allowsAll || listedTarget.MatchString(strings.ToLower(target))
		isPublic := address.IsGlobalUnicast() && !address.IsPrivate() && address.Zone() == "" && address != own
		if !isListed || !isPublic || reached.Port() == mailPort {
			t.Errorf("%q led to %s", target, reached)
		}
	})
}
