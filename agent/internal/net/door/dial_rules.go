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
}

// allow reports whether the relay may connect to the address that endpoint has resolved to.
func (r dialRules) allow(endpoint string, address netip.Addr) bool {
	contains := func(prefix netip.Prefix) bool { return prefix.Contains(gateway.UnwrapIPv4(address)) }
	return slices.Contains(r.Listed, endpoint) || slices.ContainsFunc(r.Allowed, contains) ||
		gateway.IsPublic(address) && !slices.ContainsFunc(r.Own, contains)
}

// currentRules returns the rules of the daemon's latest order. Without any, every public address is allowed.
func (d dialer) currentRules() dialRules {
	if d.rules == nil || d.rules.Load() == nil {
		return dialRules{}
	}
	return *d.rules.Load()
}
