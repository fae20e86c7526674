package store

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// connections bounds the connections to the store's port. When it is full, the host with the most of them loses one.
// A fixed limit for each host would throttle a node whose load balancer makes all clients look like one host.
type connections struct {
	lock sync.Mutex
	open []connection // oldest first
}

type connection struct {
	net.Conn
	host      netip.Prefix
	hasTicket bool
}

// A host with at most this many connections never loses one that has shown a ticket.
const guaranteedPerHost = mostConnections / 8

func (c *connections) add(conn net.Conn) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.open = append(c.open, connection{Conn: conn, host: hostOf(conn.RemoteAddr())})
	if len(c.open) > mostConnections {
		at := c.toEvict()
		c.open[at].Close()
		c.open = slices.Delete(c.open, at, at+1)
	}
}

// toEvict picks the busiest host's oldest connection without a ticket, or else its newest.
func (c *connections) toEvict() int {
	counts := map[netip.Prefix]int{}
	for _, one := range c.open {
		counts[one.host]++
	}
	victim, highest := 0, 0
	for at, one := range c.open {
		count := counts[one.host]
		if one.hasTicket && count <= guaranteedPerHost {
			continue
		}
		if count > highest || count == highest && c.open[victim].hasTicket {
			victim, highest = at, count
		}
	}
	return victim
}

func (c *connections) markTicketed(conn net.Conn) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if at := slices.IndexFunc(c.open, func(one connection) bool { return one.Conn == conn }); at >= 0 {
		c.open[at].hasTicket = true
	}
}

func (c *connections) remove(conn net.Conn) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.open = slices.DeleteFunc(c.open, func(one connection) bool { return one.Conn == conn })
}

// hostOf returns an IPv4 address, or the /64 network within which an IPv6 host chooses its addresses.
func hostOf(remote net.Addr) netip.Prefix {
	address := remote.(*net.TCPAddr).AddrPort().Addr().Unmap()
	host, _ := address.Prefix(min(address.BitLen(), 64))
	return host
}
