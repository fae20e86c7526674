package gateway

import (
	"fmt"
	"net/netip"
	"strings"
)

// advice follows a refusal that the provider could lift. The plan's warning in packages/client/src/task/needed-hosts.ts says the same.
const advice = "Send what you need as inputs, such as wheels, or ask the provider to name the host in `internet.privateHosts`."

// parsePrivate reads words such as `mirror.example.net:443=10.0.0.8`, one for each address. The daemon has chosen them.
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

// redirectToLoopback replaces the address that stands for a local market's machine. A light cluster's gateway runs on that machine.
func redirectToLoopback(hosts map[string][]netip.Addr, alias string) {
	for _, addresses := range hosts {
		for i, address := range addresses {
			if address.String() == alias {
				addresses[i] = netip.AddrFrom4([4]byte{127, 0, 0, 1})
			}
		}
	}
}
