package door

import (
	"net"
	"net/netip"
)

// withLocalDoors gives each link between two leases of this door the address of its own listener. The link then works like
// any other, even if nobody outside can reach the door.
func withLocalDoors(next order, listener net.Listener) order {
	own := listener.Addr().(*net.TCPAddr).AddrPort()
	if own.Addr().Unmap().IsUnspecified() {
		own = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), own.Port())
	}
	for at := range next.Far {
		if next.Far[at].IsLocal {
			next.Far[at].Door = []string{own.String()}
		}
	}
	return next
}

// dialer returns what dials the other door. The rules are for addresses that other providers choose, so a local link has none.
func (l *link) dialer() dialer {
	chosen := l.lease.dialer
	chosen.isPrivate = chosen.isPrivate || l.far.IsLocal
	return chosen
}
