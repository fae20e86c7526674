package gateway

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// maxProxyHeaderBytes limits the size of the upstream proxy's response header.
const maxProxyHeaderBytes = 16 << 10

// Upstream is the provider's own HTTP proxy. The gateway sends the proxy a validated IP address, never a
// hostname, because the proxy might resolve the name to a host in the provider's private network.
type Upstream struct {
	Addresses []netip.AddrPort
	// Credentials is USER:PASSWORD in base64, or empty if the proxy needs no login.
	Credentials string
}

func parseUpstream(addresses, login string) (Upstream, error) {
	proxy := Upstream{Credentials: login}
	for word := range strings.FieldsSeq(addresses) {
		address, err := netip.ParseAddrPort(word)
		if err != nil {
			return proxy, err
		}
		proxy.Addresses = append(proxy.Addresses, address)
	}
	return proxy, nil
}

// dialPublic connects to a public address, using the provider's proxy if one is configured.
func (s *Server) dialPublic(ctx context.Context, network, target string) (conn net.Conn, err error) {
	if len(s.Upstream.Addresses) == 0 {
		return s.Dial(ctx, network, target)
	}
	for _, address := range s.Upstream.Addresses {
		if conn, err = s.Dial(ctx, network, address.String()); err == nil {
			break
		}
	}
	if err != nil {
		// The original error is withheld because it would reveal the proxy's address to the task.
		return nil, errors.New("the provider's proxy cannot be reached")
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	status, err := s.Upstream.connect(conn, target)
	switch {
	case !stop() || err != nil:
		err = errors.New("the provider's proxy gave no answer")
	case status/100 != 2:
		err = fmt.Errorf("the provider's proxy answered %d %s", status, http.StatusText(status))
	default:
		return conn, nil
	}
	conn.Close()
	return nil, err
}

// connect sends an HTTP CONNECT request and returns the status code. It reads nothing beyond the response
// header, because the next bytes may already come from the target host.
func (u Upstream) connect(conn net.Conn, target string) (int, error) {
	request := fmt.Sprintf("CONNECT %s HTTP/1.1\r\nHost: %s\r\n", target, target)
	if u.Credentials != "" {
		request += "Proxy-Authorization: Basic " + u.Credentials + "\r\n"
	}
	if _, err := io.WriteString(conn, request+"\r\n"); err != nil {
		return 0, err
	}
	var head bytes.Buffer
	for !bytes.HasSuffix(head.Bytes(), []byte("\r\n\r\n")) && head.Len() < maxProxyHeaderBytes {
		if _, err := io.CopyN(&head, conn, 1); err != nil {
			return 0, err
		}
	}
	response, err := http.ReadResponse(bufio.NewReader(&head), &http.Request{Method: http.MethodConnect})
	if err != nil {
		return 0, err
	}
	return response.StatusCode, nil
}
