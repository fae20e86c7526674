package gateway

import (
	"fmt"
	"net/netip"
	"strings"
)

// advice is appended to the error for a blocked host that the provider could allow. Keep it in line with the
// warning in packages/client/src/task/needed-hosts.ts.
const advice = "Send what you need as inputs, such as wheels, or ask the provider to name the host in `internet.privateHosts`."

// parsePrivate parses the daemon's list of allowed private hosts. The list has one space-separated entry per
// address, such as `mirror.example.net:443=10.0.0.8`.
func parsePrivate(text string) (map[string][]netip.Addr, error) {
	hosts := map[string][]netip.Addr{}
	for entry := range strings.FieldsSeq(text) {
		target, value, _ := strings.Cut(entry, "=")
		address, err := netip.ParseAddr(value)
		if err != nil || !address.IsGlobalUnicast() {
			return nil, fmt.Errorf("expected HOST:PORT=ADDRESS with the address of a server, got %q", entry)
		}
		hosts[target] = append(hosts[target], address)
	}
	return hosts, nil
}

// redirectToLoopback replaces every address in hosts that equals alias with 127.0.0.1. In a local market,
// alias stands for the developer's machine, which is also where the gateway runs.
func redirectToLoopback(hosts map[string][]netip.Addr, alias string) {
	for _, addresses := range hosts {
		for i, address := range addresses {
			if address.String() == alias {
				addresses[i] = netip.AddrFrom4([4]byte{127, 0, 0, 1})
			}
		}
	}
}
