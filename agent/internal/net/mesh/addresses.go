package mesh

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
)

// Address is what a worker binds, and what its name leads to for all others.
func Address(rank int) netip.Addr { return netip.AddrFrom4([4]byte{127, 1, 0, byte(rank + 1)}) }

// A connection that was led to the local listener finds its target in its own destination: 127.(2+rank).PORT, of which Linux
// accepts any. So there is no state to lose, and a program that tries the same address again reaches the same worker.
func (t target) disguise(listener uint16) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, byte(2 + t.rank), byte(t.port >> 8), byte(t.port)}), listener)
}

// targetOf returns the worker and port that an address stands for.
func targetOf(to netip.AddrPort, listener uint16) (t target, found bool) {
	address := to.Addr().Unmap().As4()
	switch {
	case address[0] != 127 || address[1] == 0:
	case address[1] == 1:
		return target{int(address[3]) - 1, to.Port()}, address[2] == 0 && address[3] > 0
	case to.Port() == listener:
		return target{int(address[1]) - 2, uint16(address[2])<<8 | uint16(address[3])}, true
	}
	return t, false
}

// Hosts returns the lines of /etc/hosts that only runs with a mesh have. Programs bind their host's name, as Gloo does, or tell it to
// others, as torchrun does. `worker-1.pod` is the way to a worker of the same provider that no agent slows down: workers has the IP
// addresses of these by rank.
func (m *Mesh) Hosts(workers []string) string {
	members, lines := m.Members(), ""
	for _, rank := range slices.Sorted(maps.Keys(members.Names)) {
		lines += fmt.Sprintf("%s %s\n", Address(rank), members.Names[rank])
	}
	for rank, address := range workers {
		if _, err := netip.ParseAddr(address); err == nil {
			lines += fmt.Sprintf("%s worker-%d.pod\n", address, rank)
		}
	}
	return lines
}
