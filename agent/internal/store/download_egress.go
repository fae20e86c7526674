package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"

	"dekuper.io/agent/internal/download"
)

// ambiguousHostPattern matches names that a proxy may read as an IP address, such as 0x7f.1, and names that
// change when they are converted to ASCII.
var ambiguousHostPattern = regexp.MustCompile(`(^|\.)(\d+|0x[0-9a-f]*)\.?$|[^!-~]|^$`)

// downloadPolicy says what an input's download may reach: public addresses that are not the provider's own,
// and the private hosts that the provider has opened.
type downloadPolicy struct {
	Own    []netip.Prefix
	Opened []openedHost
	// PrivateCA is trusted for the opened hosts only. It is in PEM format.
	PrivateCA string
}

type openedHost struct {
	Host      string
	Port      int
	Addresses []netip.Addr
}

// downloadTransport applies a downloadPolicy. Each opened host has connections of its own, so no other name
// or port gets its permissions.
type downloadTransport struct {
	public *egressClient
	opened map[string]*egressClient
}

func newDownloadTransport(base *egressClient, policy downloadPolicy) downloadTransport {
	isClosed := func(address netip.Addr) bool {
		return !base.isPublic(address) || slices.ContainsFunc(policy.Own, func(own netip.Prefix) bool {
			return own.Contains(address) || own.Contains(netip.AddrFrom16(address.As16()))
		})
	}
	transport := downloadTransport{
		public: &egressClient{
			isPublic:    func(address netip.Addr) bool { return !isClosed(address) },
			proxyFor:    base.proxyFor,
			loadRootCAs: base.loadRootCAs,
		},
		opened: map[string]*egressClient{},
	}
	for _, host := range policy.Opened {
		client := &egressClient{
			isPublic: func(address netip.Addr) bool {
				return !isClosed(address) || slices.Contains(host.Addresses, address)
			},
			proxyFor: base.proxyFor,
			loadRootCAs: func(ctx context.Context) ([]string, error) {
				certificates, err := base.loadRootCAs(ctx)
				return append(certificates, policy.PrivateCA), err
			},
		}
		// Like a pod, connect to a private address directly: an outbound proxy may have no route to it.
		if slices.ContainsFunc(host.Addresses, isClosed) {
			client.proxyFor = http.ProxyURL(nil)
		}
		transport.opened[fmt.Sprint(host.Host, " ", host.Port)] = client
	}
	return transport
}

func (t downloadTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	host := request.URL.Hostname()
	if isAmbiguousHost(host) {
		return nil, download.PermanentError(fmt.Sprintf("it leads to %q, which tasks may not reach", host))
	}
	port := cmp.Or(request.URL.Port(), map[string]string{"http": "80", "https": "443"}[request.URL.Scheme])
	client := cmp.Or(t.opened[host+" "+port], t.public)
	response, err := client.roundTrip(request, nil)
	refusal, isRefused := errors.AsType[forbiddenURLError](err)
	if !isRefused {
		return response, err
	}
	// A dialer reports the error of a name's first address, even if a permitted one was merely down.
	if _, isOfDialer := errors.AsType[*net.OpError](err); isOfDialer {
		found, _ := net.DefaultResolver.LookupNetIP(request.Context(), "ip", host)
		if slices.ContainsFunc(found, func(address netip.Addr) bool { return client.isPublic(address.Unmap()) }) {
			return nil, fmt.Errorf("%s does not answer", host)
		}
	}
	return nil, download.PermanentError(refusal)
}

func isAmbiguousHost(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && ambiguousHostPattern.MatchString(host)
}
