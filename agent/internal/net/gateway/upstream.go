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

// Maximum length of the head of a proxy's answer, in bytes.
const maxProxyHeaderBytes = 16 << 10

// Upstream is the provider's own HTTP proxy. The gateway asks it for the address that it has checked, never for a name: the
// proxy would resolve that again, perhaps to a host of the provider's network.
type Upstream struct {
	Addresses []netip.AddrPort
	Credentials     string // `USER:PASSWORD` in base64, or empty.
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

// dialPublic connects to a public address: through the provider's proxy, if it has one.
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
		return nil, errors.New("the provider's proxy cannot be reached") // The error would show its address to the task.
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

// connect asks for a tunnel, and returns the status. It reads no byte beyond the answer's head, because the host may speak first.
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
