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
type forbiddenURLError string

func (e forbiddenURLError) Error() string { return string(e) }

// isPublic is the gateway's rule, without the IPv6 forms of IPv4 addresses: `isPublicAddress` of the protocol package.
func isPublic(address netip.Addr) bool {
	return gateway.IsPublic(address) && (address.Is4() || netip.MustParsePrefix("2000::/3").Contains(address))
}

func isMailPort(port string) bool { return strings.TrimLeft(port, "0") == "25" }

// outside sends requests to consumers' URLs, with the guards of `publicRequest` in oracle/src/downloads/get.ts. It follows no redirects.
type egressClient struct {
	isPublic func(netip.Addr) bool
	proxyFor  func(*http.Request) (*url.URL, error)
	// authorities returns the certificates that the daemon trusts, as PEM. Its image may have no others.
	loadRootCAs func(context.Context) ([]string, error)

	lock            sync.Mutex // Guards the fields below.
	providerAddresses             []string   // For which the transports were made.
	direct, proxied *http.Transport
}

// check refuses an address that is not public, or is one of the provider's own.
func (c *egressClient) checkAddress(host string, address netip.Addr, providerAddresses []string) error {
	isOwn := func(text string) bool { parsed, _ := netip.ParseAddr(text); return parsed.Unmap() == address }
	if !c.isPublic(address) || slices.ContainsFunc(providerAddresses, isOwn) {
		return forbiddenURLError(fmt.Sprintf("%s leads to %s, which tasks may not reach", host, address))
	}
	return nil
}

func (c *egressClient) transports(ctx context.Context, providerAddresses []string) (direct, proxied *http.Transport, err error) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if c.direct != nil && slices.Equal(c.providerAddresses, providerAddresses) {
		return c.direct, c.proxied, nil
	}
	certificates, err := c.loadRootCAs(ctx)
	if err != nil {
		return nil, nil, err
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM([]byte(strings.Join(certificates, "\n")))
	c.providerAddresses, c.direct = providerAddresses, &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: trusted}, TLSHandshakeTimeout: bucketIdleTimeout, IdleConnTimeout: bucketIdleTimeout,
		MaxResponseHeaderBytes: 4 * maxMessageBytes, MaxIdleConnsPerHost: 64, DisableCompression: true, WriteBufferSize: 256 << 10,
	}
	c.proxied = c.direct.Clone()
	c.proxied.Proxy = c.proxyFor
	// The check is made on the address that is really dialled, whatever a name has led to before.
	c.direct.DialContext = func(ctx context.Context, network, target string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(target)
		dialer := net.Dialer{Timeout: bucketIdleTimeout, Control: func(_, dialled string, _ syscall.RawConn) error {
			to, _ := netip.ParseAddrPort(dialled)
			return c.checkAddress(host, to.Addr(), providerAddresses)
		}}
		return dialer.DialContext(ctx, network, target)
	}
	return c.direct, c.proxied, nil
}

// ask sends a request. `own` are the provider's public addresses. Errors never show the URL's query.
func (c *egressClient) roundTrip(request *http.Request, providerAddresses []string) (*http.Response, error) {
	ctx, host := request.Context(), request.URL.Hostname()
	if address, err := netip.ParseAddr(host); err == nil {
		if err := c.checkAddress(request.URL.Host, address, providerAddresses); err != nil {
			return nil, err
		}
	}
	if isMailPort(request.URL.Port()) {
		return nil, forbiddenURLError("port 25 is closed for all tasks")
	}
	direct, proxied, err := c.transports(ctx, providerAddresses)
	if err != nil {
		return nil, err
	}
	if proxy, err := c.proxyFor(request); err != nil {
		return nil, errors.New("the node's HTTPS_PROXY is no address") // The error would show its password.
	} else if proxy == nil || request.URL.Scheme != "https" {
		return direct.RoundTrip(request)
	}
	// A proxy resolves names itself. One that this machine cannot resolve is left to it, and to the host's certificate.
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for _, address := range found {
		if err = c.checkAddress(host, address.Unmap(), providerAddresses); err == nil {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	return proxied.RoundTrip(request)
}
