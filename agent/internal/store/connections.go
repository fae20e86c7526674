package store

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// connections bounds the connections to the store's port. When it is full, the host with the most of them loses one.
// A fixed limit for each host would throttle a node whose load balancer makes all clients look like one host.
type connectionLimiter struct {
	lock sync.Mutex
	open []clientConn // oldest first
}

type clientConn struct {
	net.Conn
	host      netip.Prefix
	isAuthenticated bool
}

// A host with at most this many connections never loses one that has shown a ticket.
const guaranteedPerHost = maxConnections / 8

func (c *connectionLimiter) add(conn net.Conn) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.open = append(c.open, clientConn{Conn: conn, host: hostPrefix(conn.RemoteAddr())})
	if len(c.open) > maxConnections {
		i := c.chooseVictim()
		c.open[i].Close()
		c.open = slices.Delete(c.open, i, i+1)
	}
}

// toEvict picks the busiest host's oldest connection without a ticket, or else its newest.
func (c *connectionLimiter) chooseVictim() int {
	counts := map[netip.Prefix]int{}
	for _, client := range c.open {
		counts[client.host]++
	}
	victim, highest := 0, 0
	for i, client := range c.open {
		count := counts[client.host]
		if client.isAuthenticated && count <= guaranteedPerHost {
			continue
		}
		if count > highest || count == highest && c.open[victim].isAuthenticated {
			victim, highest = i, count
		}
	}
	return victim
}

func (c *connectionLimiter) markAuthenticated(conn net.Conn) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if i := slices.IndexFunc(c.open, func(client clientConn) bool { return client.Conn == conn }); i >= 0 {
		c.open[i].isAuthenticated = true
	}
}

func (c *connectionLimiter) remove(conn net.Conn) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.open = slices.DeleteFunc(c.open, func(client clientConn) bool { return client.Conn == conn })
}

// hostOf returns an IPv4 address, or the /64 network within which an IPv6 host chooses its addresses.
func hostPrefix(remote net.Addr) netip.Prefix {
	address := remote.(*net.TCPAddr).AddrPort().Addr().Unmap()
	host, _ := address.Prefix(min(address.BitLen(), 64))
	return host
}
