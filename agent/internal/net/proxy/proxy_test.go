package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"testing"

	"dekuper.io/agent/internal/net/gateway"
	"dekuper.io/agent/internal/net/nettest"
)

var gatewayAddress = nettest.Address(1)

// world is a task's proxy, its gateway, and a public server with and without TLS.
type world struct {
	proxy       *Proxy
	traffic     Traffic
	log         bytes.Buffer
	client      *http.Client
	address     string // The proxy's.
	certificate *x509.Certificate
}

// echo answers with the host and path that it was asked for.
var echo = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Host+r.URL.Path) })

func newWorld(t *testing.T, site http.Handler) *world {
	w := &world{}
	plain, secure := httptest.NewServer(site), httptest.NewTLSServer(site)
	w.certificate = secure.Certificate()
	t.Cleanup(plain.Close)
	t.Cleanup(secure.Close)
	servers := map[string]string{"93.184.215.14:80": plain.Listener.Addr().String(), "93.184.215.14:443": secure.Listener.Addr().String()}

	atGateway, err := net.Listen("tcp", gatewayAddress+":29397")
	must(t, err)
	t.Cleanup(func() { atGateway.Close() })
	go (&gateway.Server{
		Token: "token", Names: []string{"example.com", "intranet.example"},
		Resolve: func(_ context.Context, _, host string) ([]netip.Addr, error) {
			if host == "example.com." {
				return []netip.Addr{netip.MustParseAddr("93.184.215.14")}, nil
			}
			return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, nil
		},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, servers[address])
		},
	}).Serve(atGateway)

	atTask, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { atTask.Close() })
	w.proxy = New(&w.log, &w.traffic)
	w.proxy.way = gateway.Way{Address: gatewayAddress, Token: "token"}
	go w.proxy.serve(atTask)
	w.address = atTask.Addr().String()
	w.client = &http.Client{Transport: &http.Transport{
		Proxy:           http.ProxyURL(&url.URL{Scheme: "http", Host: w.address}),
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
	t.Cleanup(w.client.CloseIdleConnections)
	return w
}

func (w *world) get(address string) (status, body string, err error) {
	answer, err := w.client.Get(address)
	if err != nil {
		return "", "", err
	}
	defer answer.Body.Close()
	all, err := io.ReadAll(answer.Body)
	return answer.Status, string(all), err
}

func TestPlainAndSecureRequestsPass(t *testing.T) {
	w := newWorld(t, echo)
	for _, scheme := range []string{"http", "https"} {
		if status, body, err := w.get(scheme + "://example.com/a/b"); status != "200 OK" || body != "example.com/a/b" || err != nil {
			t.Errorf("%s: got %s %q %v", scheme, status, body, err)
		}
	}
	w.client.CloseIdleConnections()
	if sent, received := w.traffic.Sent.Load(), w.traffic.Received.Load(); sent < 50 || received < 100 {
		t.Errorf("counted %d bytes sent and %d received", sent, received)
	}
}

func TestRefusalsSayWhyToTheProgramAndOnceInTheLog(t *testing.T) {
	w := newWorld(t, echo)
	const why = "intranet.example leads to 10.0.0.1, which tasks may not reach. Send what you need as inputs, such as wheels, " +
		"or ask the provider to name the host in `internet.privateHosts`."
	for range 3 {
		if _, _, err := w.get("https://intranet.example/"); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("got %v", err)
		}
		if status, body, _ := w.get("http://intranet.example/"); status != "403 "+why || body != why+"\n" {
			t.Errorf("got %s %q", status, body)
		}
	}
	if got := w.log.String(); got != "dekuper: network: "+why+"\n" {
		t.Errorf("the log has %q", got)
	}
}

func TestAThousandTunnelsAtOnce(t *testing.T) {
	w := newWorld(t, echo)
	// The request follows before the tunnel is there.
	const words = "CONNECT example.com:80 HTTP/1.1\r\nHost: example.com:80\r\n\r\nGET /x HTTP/1.0\r\nHost: example.com\r\n\r\n"
	var all sync.WaitGroup
	failed := make(chan error, 1000)
	for range 1000 {
		all.Go(func() {
			conn, err := net.Dial("tcp", w.address)
			if err != nil {
				failed <- err
				return
			}
			defer conn.Close()
			io.WriteString(conn, words)
			if answer, err := io.ReadAll(conn); !strings.HasSuffix(string(answer), "\r\n\r\nexample.com/x") {
				failed <- fmt.Errorf("got %q: %w", answer, err)
			}
		})
	}
	all.Wait()
	if len(failed) > 0 {
		t.Errorf("%d failed, such as %v", len(failed), <-failed)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
