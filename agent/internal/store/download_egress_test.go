package store

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

func expectListing(t *testing.T, b *fakeBucket, policy downloadPolicy, address, want string) {
	t.Helper()
	answer, err := b.readListing(t.Context(), listingRequest{sourceAccess{downloadPolicy: policy}, address})
	if got := fmt.Sprintf("%+v %v", answer, err); !strings.Contains(got, want) {
		t.Errorf("%s: got %s, expected %q", address, got, want)
	}
}

func openedHostOf(server *httptest.Server) openedHost {
	address := netip.MustParseAddrPort(server.Listener.Addr().String())
	return openedHost{address.Addr().String(), int(address.Port()), []netip.Addr{address.Addr()}}
}

func TestDownloadsReachAPrivateHostOnlyByItsOpenedNamePortAndAddress(t *testing.T) {
	b := newFakeBucket(t)
	b.object, b.egress.isPublic = "weights", isPublic
	host := openedHostOf(b.Server)
	for _, other := range []openedHost{
		{"localhost", host.Port, host.Addresses}, {host.Host, host.Port + 1, host.Addresses}, {host.Host, host.Port, nil},
	} {
		expectListing(t, b, downloadPolicy{Opened: []openedHost{other}}, b.URL, "Unfit:127.0.0.1")
	}
	policy := downloadPolicy{Opened: []openedHost{host}}
	expectListing(t, b, policy, strings.Replace(b.URL, host.Host, "localhost", 1), "Unfit:localhost leads to")
	redirector := httptest.NewServer(http.RedirectHandler(b.URL, http.StatusFound))
	defer redirector.Close()
	expectListing(t, b, downloadPolicy{Opened: []openedHost{openedHostOf(redirector)}}, redirector.URL, "may not reach")
	if b.requests.Load() > 0 {
		t.Error("a request got through")
	}
	expectListing(t, b, policy, b.URL, "weights")
}

func TestDownloadsDoNotReachTheProvidersOwnRanges(t *testing.T) {
	b := newFakeBucket(t)
	b.object = "weights"
	for own, want := range map[string]string{
		"127.0.0.1/32": "may not reach", "127.0.0.9/24": "may not reach", "::ffff:127.0.0.1/128": "may not reach",
		"127.0.1.0/24": "weights",
	} {
		expectListing(t, b, downloadPolicy{Own: []netip.Prefix{netip.MustParsePrefix(own)}}, b.URL, want)
	}
}

func TestThePrivateAuthorityIsTrustedOnlyForOpenedHosts(t *testing.T) {
	b := newFakeBucket(t)
	certificates, _ := b.egress.loadRootCAs(t.Context())
	b.object, b.egress.loadRootCAs = "weights", func(context.Context) ([]string, error) { return nil, nil }
	opened := []openedHost{openedHostOf(b.Server)}
	expectListing(t, b, downloadPolicy{Opened: opened}, b.URL, "certificate")
	expectListing(t, b, downloadPolicy{PrivateCA: certificates[0]}, b.URL, "certificate")
	expectListing(t, b, downloadPolicy{Opened: opened, PrivateCA: certificates[0]}, b.URL, "weights")
}

func TestDownloadsUseTheProxyOnlyForPublicHTTPS(t *testing.T) {
	b := newFakeBucket(t)
	var tunnels atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		tunnels.Add(1)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	plain := httptest.NewServer(b)
	defer plain.Close()
	address, _ := url.Parse(proxy.URL)
	b.object, b.egress.proxyFor = "weights", http.ProxyURL(address)
	expectListing(t, b, downloadPolicy{}, b.URL, "Forbidden")
	expectListing(t, b, downloadPolicy{}, plain.URL, "weights")
	b.egress.isPublic = isPublic
	expectListing(t, b, downloadPolicy{}, strings.Replace(b.URL, "127.0.0.1", "localhost", 1), "may not reach")
	expectListing(t, b, downloadPolicy{Opened: []openedHost{openedHostOf(b.Server)}}, b.URL, "weights")
	if tunnels.Load() != 1 {
		t.Errorf("got %d tunnels", tunnels.Load())
	}
}

// This test only calls the predicate, and opens no connection.
func TestOtherSpellingsOfAddressesAreAmbiguous(t *testing.T) {
	for host, want := range map[string]bool{
		"2130706433": true, "0x7f.1": true, "127.0.0.1.": true, "0x7f000001": true, "ｌocalhost": true, "": true,
		"127.0.0.1": false, "::1": false, "3.example.org.": false, "s3": false,
	} {
		if isAmbiguousHost(host) != want {
			t.Errorf("%q: expected %t", host, want)
		}
	}
}
