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

// forbiddenURLError explains why the store refuses to request a URL that a consumer supplied.
type forbiddenURLError string

func (e forbiddenURLError) Error() string { return string(e) }

// isPublic reports whether an address is on the public Internet. Unlike gateway.IsPublic, it rejects IPv4
// addresses embedded in IPv6, to match `isPublicAddress` in the protocol package.
func isPublic(address netip.Addr) bool {
	return gateway.IsPublic(address) && (address.Is4() || netip.MustParsePrefix("2000::/3").Contains(address))
}

func isMailPort(port string) bool { return strings.TrimLeft(port, "0") == "25" }

// egressClient requests URLs that consumers supply, and guards against server-side request forgery. It
// follows no redirects.
type egressClient struct {
	isPublic func(netip.Addr) bool
	proxyFor func(*http.Request) (*url.URL, error)
	// loadRootCAs returns the CA certificates that the daemon trusts, as PEM. The store's image may have none
	// of its own.
	loadRootCAs func(context.Context) ([]string, error)

	lock sync.Mutex // lock guards the field below.
	// cached has the newest transports first.
	cached []transportPair
}

// maxTransportPairs allows one pair for the hosts that the provider has opened, and one for all others.
const maxTransportPairs = 2

type transportPair struct {
	// providerAddresses lists the addresses and CIDR ranges that the transports were built to refuse.
	providerAddresses []string
	direct, proxied   *http.Transport
}

// checkAddress refuses an address that is not public, is the provider's own, or is in one of its subnets.
func (c *egressClient) checkAddress(host string, address netip.Addr, providerAddresses []string) error {
	isOwn := func(text string) bool { parsed, _ := netip.ParseAddr(text); return parsed.Unmap() == address }
	if !c.isPublic(address) || slices.ContainsFunc(providerAddresses, isOwn) {
		return forbiddenURLError(fmt.Sprintf("%s leads to %s, which tasks may not reach", host, address))
	}
	for _, text := range providerAddresses {
		if subnet, err := netip.ParsePrefix(text); err == nil && subnet.Contains(address) {
			return forbiddenURLError(fmt.Sprintf(
				"%s is in the provider's own subnet, and not in its `internet.privateHosts`", host))
		}
	}
	return nil
}

// transports returns the HTTP transports for direct and proxied requests. They are rebuilt when the
// provider's addresses change.
func (c *egressClient) transports(
	ctx context.Context,
	providerAddresses []string,
) (direct, proxied *http.Transport, err error) {
	c.lock.Lock()
	defer c.lock.Unlock()
	for _, pair := range c.cached {
		if slices.Equal(pair.providerAddresses, providerAddresses) {
			return pair.direct, pair.proxied, nil
		}
	}
	certificates, err := c.loadRootCAs(ctx)
	if err != nil {
		return nil, nil, err
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM([]byte(strings.Join(certificates, "\n")))
	direct = &http.Transport{
		TLSClientConfig: &tls.Config{
			RootCAs: trusted,
		}, TLSHandshakeTimeout: bucketIdleTimeout, IdleConnTimeout: bucketIdleTimeout,
		MaxResponseHeaderBytes: 4 * maxMessageBytes, MaxIdleConnsPerHost: 64, DisableCompression: true, WriteBufferSize: 256 << 10,
	}
	proxied = direct.Clone()
	proxied.Proxy = c.proxyFor
	// Check the address that is actually dialled, so that DNS rebinding cannot get around the guard.
	direct.DialContext = func(ctx context.Context, network, target string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(target)
		dialer := net.Dialer{Timeout: bucketIdleTimeout, Control: func(_, dialled string, _ syscall.RawConn) error {
			to, _ := netip.ParseAddrPort(dialled)
			return c.checkAddress(host, to.Addr(), providerAddresses)
		}}
		return dialer.DialContext(ctx, network, target)
	}
	c.cached = slices.Insert(c.cached, 0, transportPair{providerAddresses, direct, proxied})
	c.cached = c.cached[:min(len(c.cached), maxTransportPairs)]
	return direct, proxied, nil
}

// roundTrip sends a request unless it targets a private address, one of providerAddresses, or the mail port.
// Its errors never include the URL's query, which holds the signature.
func (c *egressClient) roundTrip(request *http.Request, providerAddresses []string) (*http.Response, error) {
	ctx := request.Context()
	host := request.URL.Hostname()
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
		// The original error is withheld because it would reveal the proxy's password.
		return nil, errors.New("the node's HTTPS_PROXY is no address")
	} else if proxy == nil || request.URL.Scheme != "https" {
		return direct.RoundTrip(request)
	}
	// The proxy does its own DNS lookup, so the address that it dials cannot be checked. Check the result of
	// a local lookup instead. If that lookup fails, send the request anyway, and rely on the proxy and on TLS
	// verification.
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
