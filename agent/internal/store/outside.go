package store

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"

	"dekuper.io/agent/internal/net/gateway"
)

// closed says why a consumer's URL may not be asked.
type closed string

func (c closed) Error() string { return string(c) }

// isPublic is the gateway's rule, without the IPv6 forms of IPv4 addresses: `isPublicAddress` of the protocol package.
func isPublic(address netip.Addr) bool {
	return gateway.IsPublic(address) && (address.Is4() || netip.MustParsePrefix("2000::/3").Contains(address))
}

func isMailPort(port string) bool { return strings.TrimLeft(port, "0") == "25" }

// outside sends requests to consumers' URLs, with the guards of `publicRequest` in oracle/src/downloads/get.ts. It follows no redirects.
type outside struct {
	isPublic func(netip.Addr) bool
	proxyOf  func(*http.Request) (*url.URL, error)
	// authorities returns the certificates that the daemon trusts, as PEM. Its image may have no others.
	authorities func(context.Context) ([]string, error)

	lock            sync.Mutex // Guards the fields below.
	own             []string   // For which the transports were made.
	direct, proxied *http.Transport
}

// check refuses an address that is not public, or is one of the provider's own.
func (o *outside) check(host string, address netip.Addr, own []string) error {
	isOwn := func(text string) bool { one, _ := netip.ParseAddr(text); return one.Unmap() == address }
	if !o.isPublic(address) || slices.ContainsFunc(own, isOwn) {
		return closed(fmt.Sprintf("%s leads to %s, which tasks may not reach", host, address))
	}
	return nil
}

func (o *outside) transports(ctx context.Context, own []string) (direct, proxied *http.Transport, err error) {
	o.lock.Lock()
	defer o.lock.Unlock()
	if o.direct != nil && slices.Equal(o.own, own) {
		return o.direct, o.proxied, nil
	}
	texts, err := o.authorities(ctx)
	if err != nil {
		return nil, nil, err
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM([]byte(strings.Join(texts, "\n")))
	o.own, o.direct = own, &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: trusted}, TLSHandshakeTimeout: bucketSilence, IdleConnTimeout: bucketSilence,
		MaxResponseHeaderBytes: 4 * mostWords, MaxIdleConnsPerHost: 64, DisableCompression: true, WriteBufferSize: 256 << 10,
	}
	o.proxied = o.direct.Clone()
	o.proxied.Proxy = o.proxyOf
	// The check is made on the address that is really dialled, whatever a name has led to before.
	o.direct.DialContext = func(ctx context.Context, network, target string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(target)
		dialer := net.Dialer{Timeout: bucketSilence, Control: func(_, dialled string, _ syscall.RawConn) error {
			to, _ := netip.ParseAddrPort(dialled)
			return o.check(host, to.Addr(), own)
		}}
		return dialer.DialContext(ctx, network, target)
	}
	return o.direct, o.proxied, nil
}

// ask sends a request. `own` are the provider's public addresses. Errors never show the URL's query.
func (o *outside) ask(request *http.Request, own []string) (*http.Response, error) {
	ctx, host := request.Context(), request.URL.Hostname()
	if address, err := netip.ParseAddr(host); err == nil {
		if err := o.check(request.URL.Host, address, own); err != nil {
			return nil, err
		}
	}
	if isMailPort(request.URL.Port()) {
		return nil, closed("port 25 is closed for all tasks")
	}
	direct, proxied, err := o.transports(ctx, own)
	if err != nil {
		return nil, err
	}
	if proxy, err := o.proxyOf(request); err != nil {
		return nil, errors.New("the node's HTTPS_PROXY is no address") // The error would show its password.
	} else if proxy == nil || request.URL.Scheme != "https" {
		return direct.RoundTrip(request)
	}
	// A proxy resolves names itself. One that this machine cannot resolve is left to it, and to the host's certificate.
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for _, address := range found {
		if err = o.check(host, address.Unmap(), own); err == nil {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	return proxied.RoundTrip(request)
}
