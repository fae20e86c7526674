package store

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// connectionLimiter caps the number of connections to the store's port. When the cap is exceeded, it evicts a
// connection from the host with the most connections. A fixed per-host limit would throttle a node behind a
// load balancer, where all clients appear to be one host.
type connectionLimiter struct {
	lock sync.Mutex
	// open lists the current connections, oldest first.
	open []clientConn
}

type clientConn struct {
	net.Conn
	host            netip.Prefix
	isAuthenticated bool
}

// guaranteedPerHost protects light users: if a host has at most this many connections, its authenticated
// connections are never evicted.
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

// chooseVictim returns the index of the connection to evict. It picks the busiest host's oldest
// unauthenticated connection. If all of that host's connections are authenticated, it picks the newest.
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

// hostPrefix identifies a client by its IPv4 address, or by its /64 network for IPv6, where one host can use
// many addresses.
func hostPrefix(remote net.Addr) netip.Prefix {
	address := remote.(*net.TCPAddr).AddrPort().Addr().Unmap()
	host, _ := address.Prefix(min(address.BitLen(), 64))
	return host
}
