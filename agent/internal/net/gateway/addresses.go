package gateway

import (
	_ "embed"
	"net/netip"
	"slices"
	"strings"
)

//go:embed closed.txt
var closedText string

var (
	closed = parseClosed(closedText)
	global = netip.MustParsePrefix("2000::/3")
	nat64  = netip.MustParsePrefix("64:ff9b::/96")
)

// parseClosed parses the prefix at the beginning of each line. It panics if one is invalid, because the text is part of the program.
func parseClosed(text string) (prefixes []netip.Prefix) {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			prefixes = append(prefixes, netip.MustParsePrefix(words[0]))
		}
	}
	return prefixes
}

// IsPublic decides whether tasks may reach an address. It looks through the IPv6 forms of IPv4 addresses.
func IsPublic(address netip.Addr) bool {
	address = address.Unmap()
	if address.Zone() != "" {
		return false
	}
	address = UnwrapIPv4(address)
	if address.Is6() && !global.Contains(address) {
		return false
	}
	return !slices.ContainsFunc(closed, func(prefix netip.Prefix) bool { return prefix.Contains(address) })
}

// UnwrapIPv4 returns the IPv4 address that a mapped or NAT64 address leads to, and any other as it is.
func UnwrapIPv4(address netip.Addr) netip.Addr {
	if nat64.Contains(address) {
		bytes := address.As16()
		return netip.AddrFrom4([4]byte(bytes[12:]))
	}
	return address.Unmap()
}
