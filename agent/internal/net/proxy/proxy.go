// Package proxy is the HTTP proxy on a task's loopback address. It forwards requests to the gateway of the lease.
package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"time"

	"dekuper.io/agent/internal/net/gateway"
)

// Address is the address of the proxy for the task.
const Address = "127.0.0.1:29398"

const (
	headerWithin   = 10 * time.Second
	idleFor        = time.Minute
	maxHeaderBytes = 32 << 10
	// Maximum number of connections. Others wait until one ends.
	places = 1024
	// Maximum number of refusals to write to the log.
	mostTold = 100
)

// Proxy begins without a gateway.
type Proxy struct {
	// OnRefusal is called for each refusal whose reason the gateway gives. Set it before Use.
	OnRefusal func(host string, port int, reason string)

	log     io.Writer // The task's.
	traffic *Traffic
	plain   *httputil.ReverseProxy

	endpoint endpoint

	lock sync.Mutex // Guards the fields below.
	way  gateway.Way
	told map[string]bool
}

// New makes a proxy that counts its bytes, and writes to the log what it refuses.
func New(taskLog io.Writer, traffic *Traffic) *Proxy {
	p := &Proxy{endpoint: configuredEndpoint(), log: taskLog, traffic: traffic, told: map[string]bool{}}
	p.plain = &httputil.ReverseProxy{
		Rewrite: func(*httputil.ProxyRequest) {}, // The request goes where it says.
		Transport: &http.Transport{
			DisableCompression: true,
			IdleConnTimeout:    idleFor,
			DialContext: func(ctx context.Context, _, target string) (net.Conn, error) {
				conn, err := p.dial(ctx, target)
				if err != nil {
					return nil, err
				}
				return counted{conn, traffic}, nil
			},
		},
		FlushInterval: -1,
		ErrorHandler:  p.refuse,
		ErrorLog:      log.New(io.Discard, "", 0),
	}
	return p
}

// Use sets the gateway for new connections. The first call opens the proxy.
func (p *Proxy) Use(way gateway.Way) error {
	p.lock.Lock()
	defer p.lock.Unlock()
	if p.way.Address == "" {
		listener, err := net.Listen("tcp", p.endpoint.address)
		if err != nil {
			return fmt.Errorf("cannot open the task's proxy: %w", err)
		}
		go p.serve(listener)
	}
	p.way = way
	return nil
}

func (p *Proxy) current() gateway.Way {
	p.lock.Lock()
	defer p.lock.Unlock()
	return p.way
}

func (p *Proxy) serve(listener net.Listener) error {
	server := &http.Server{
		Handler: p, ReadHeaderTimeout: headerWithin, IdleTimeout: idleFor, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog: log.New(io.Discard, "", 0),
	}
	return server.Serve(bounded{listener, make(chan struct{}, places)})
}

func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case !p.endpoint.admits(r):
		w.Header().Set("Proxy-Authenticate", `Basic realm="task"`)
		http.Error(w, "This proxy needs the login in the task's HTTPS_PROXY.", http.StatusProxyAuthRequired)
	case r.Method == http.MethodConnect:
		p.tunnel(w, r)
	case r.URL.Host == "":
		http.Error(w, "This is the task's proxy to the Internet. Programs use it through HTTPS_PROXY and HTTP_PROXY.", http.StatusBadRequest)
	default:
		p.plain.ServeHTTP(w, r)
	}
}

func (p *Proxy) tunnel(w http.ResponseWriter, r *http.Request) {
	far, err := p.dial(r.Context(), r.Host)
	if err != nil {
		p.refuse(w, r, err)
		return
	}
	defer far.Close()
	conn, ahead, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	conn.SetDeadline(time.Time{})
	if _, err := io.WriteString(conn, "HTTP/1.1 200 Connected\r\n\r\n"); err != nil {
		return
	}
	if early, _ := ahead.Reader.Peek(ahead.Reader.Buffered()); len(early) > 0 {
		far.Write(early)
	}
	near := conn.(*placed).TCPConn
	gateway.Join(near, far, func(n int64) { p.traffic.Sent.Add(n) }, func(n int64) { p.traffic.Received.Add(n) })
}

// refuse also puts the reason into the status line, because pip and others print that.
func (p *Proxy) refuse(w http.ResponseWriter, _ *http.Request, err error) {
	status, why := http.StatusBadGateway, err.Error()
	if refusal := gateway.Refusal(""); errors.As(err, &refusal) {
		status, why = http.StatusForbidden, string(refusal)
		p.tell(why)
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	phrase := strings.Map(func(letter rune) rune {
		if letter < ' ' || letter > '~' {
			return ' '
		}
		return letter
	}, why)
	fmt.Fprintf(conn, "HTTP/1.1 %d %s\r\nContent-Type: text/plain\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s\n",
		status, phrase, len(phrase)+1, phrase)
}

// tell writes each refusal to the task's log only once, because programs retry.
func (p *Proxy) tell(why string) {
	p.lock.Lock()
	defer p.lock.Unlock()
	if p.told[why] || len(p.told) >= mostTold {
		return
	}
	p.told[why] = true
	fmt.Fprintf(p.log, "dekuper: network: %s\n", why)
}
