package door

import (
	"errors"
	"net/netip"
	"slices"

	"dekuper.io/agent/internal/net/gateway"
)

var errRefused = errors.New("no public address outside this node's network, and not in its `privatePeers`")

// dialRules is the daemon's policy for addresses that other providers name. It mirrors DialPolicy in
// oracle/src/peers/guard/policy.ts.
type dialRules struct {
	// Own has the public ranges of the provider's own network.
	Own []netip.Prefix
	// Allowed has the ranges that the owner allows.
	Allowed []netip.Prefix
	// Listed has the relays of the network file's nodes, each as HOST:PORT.
	Listed []string
	// Endorsed has those of a lab's nodes, which may resolve to private addresses.
	Endorsed []string
}

var (
	// sharedRange is that of carrier-grade NAT, which VPNs such as Tailscale use.
	sharedRange = netip.MustParsePrefix("100.64.0.0/10")
	// metadataServices has those of Alibaba, Amazon and Google that lie in private ranges.
	metadataServices = []netip.Prefix{
		netip.MustParsePrefix("100.100.100.200/32"),
		netip.MustParsePrefix("fd00:ec2::/32"),
		netip.MustParsePrefix("fd20:ce::/32"),
	}
)

// isLabAddress reports whether a lab's node may have this address. Loopback and link-local ones never qualify.
func isLabAddress(address netip.Addr) bool {
	address = address.Unmap()
	contains := func(prefix netip.Prefix) bool { return prefix.Contains(address) }
	if address.Zone() != "" || slices.ContainsFunc(metadataServices, contains) {
		return false
	}
	return address.IsPrivate() || contains(sharedRange) || gateway.IsPublic(address)
}

// allow reports whether the relay may connect to the address that endpoint has resolved to.
func (r dialRules) allow(endpoint string, address netip.Addr) bool {
	contains := func(prefix netip.Prefix) bool { return prefix.Contains(gateway.UnwrapIPv4(address)) }
	return slices.Contains(r.Listed, endpoint) || slices.ContainsFunc(r.Allowed, contains) ||
		slices.Contains(r.Endorsed, endpoint) && isLabAddress(address) ||
		gateway.IsPublic(address) && !slices.ContainsFunc(r.Own, contains)
}

// currentRules returns the rules of the daemon's latest order. Without any, every public address is allowed.
func (d dialer) currentRules() dialRules {
	if d.rules == nil || d.rules.Load() == nil {
		return dialRules{}
	}
	return *d.rules.Load()
}
