package gateway

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
)

const proxyAddress = "88.99.1.3:3128"

// newProxiedServer returns a gateway whose upstream proxy is an in-memory fake that sends answer. It also
// returns the requests that the proxy receives, and the addresses that are dialled directly.
func newProxiedServer(t *testing.T, answer string, found ...string) (*Server, chan *http.Request, *[]string) {
	server, direct := dialed([]string{"*"}, found...)
	var err error
	server.Upstream, err = parseUpstream(proxyAddress, "dXNlcjpwYXNz")
	must(t, err)
	proxyRequests, other := make(chan *http.Request, tries), server.Dial
	server.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != proxyAddress {
			return other(ctx, network, address)
		}
		client, proxy := net.Pipe()
		go func() {
			defer proxy.Close()
			request, _ := http.ReadRequest(bufio.NewReader(proxy))
			proxyRequests <- request
			io.WriteString(proxy, answer)
		}()
		return client, nil
	}
	return server, proxyRequests, direct
}

func TestTheProxyIsAskedForTheCheckedAddress(t *testing.T) {
	server, proxyRequests, direct := newProxiedServer(t, "HTTP/1.0 200 Connection established\r\nVia: p\r\n\r\nSSH-2.0", "10.0.0.1", publicAddress)
	conn, err := server.open("example.org:22", server.Names)
	must(t, err)
	if first, _ := io.ReadAll(conn); string(first) != "SSH-2.0" {
		t.Errorf("the host's first bytes are %q", first)
	}
	request := <-proxyRequests
	got := strings.Join([]string{request.Method, request.RequestURI, request.Header.Get("Proxy-Authorization")}, " ")
	if want := "CONNECT " + publicAddress + ":22 Basic dXNlcjpwYXNz"; got != want || len(*direct) > 0 {
		t.Errorf("asked %q, wanted %q; dialed %v", got, want, *direct)
	}
}

func TestAFailureOfTheProxyIsNamedAndNotBypassed(t *testing.T) {
	for answer, why := range map[string]string{
		"HTTP/1.1 407 Who\r\nContent-Length: 0\r\n\r\n": "answered 407 Proxy Authentication Required",
		"HTTP/1.1 200 OK\r\n":                           "gave no answer",
		strings.Repeat("x", 2*maxProxyHeaderBytes):      "gave no answer",
	} {
		server, _, direct := newProxiedServer(t, answer, publicAddress)
		_, err := server.open("example.org:443", server.Names)
		if err == nil || !strings.HasSuffix(err.Error(), "the provider's proxy "+why) || len(*direct) > 0 {
			t.Errorf("%.20q: got %v, dialed %v", answer, err, *direct)
		}
	}
}

func TestTheProxyOpensNeitherItselfNorAPrivateAddress(t *testing.T) {
	for _, address := range []string{"88.99.1.3", "10.0.0.1"} {
		server, proxyRequests, _ := newProxiedServer(t, "HTTP/1.1 200 OK\r\n\r\n", address)
		_, err := server.open("example.org:3128", server.Names)
		if refusal := Refusal(""); !errors.As(err, &refusal) || len(proxyRequests) > 0 {
			t.Errorf("%s: got %v", address, err)
		}
	}
}

func TestPrivateHostsAreDialedWithoutTheProxy(t *testing.T) {
	server, proxyRequests, direct := newProxiedServer(t, "")
	server.Private = map[string][]netip.Addr{"mirror.example.net:443": {netip.MustParseAddr("10.0.0.8")}}
	server.open("mirror.example.net:443", server.Names)
	if got := strings.Join(*direct, " "); got != "10.0.0.8:443" || len(proxyRequests) > 0 {
		t.Errorf("dialed %q", got)
	}
}
