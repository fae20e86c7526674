package mesh

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"
)

const (
	// A program waits as long for an answer to `connect`.
	connectWithin = 2 * time.Minute

	// The task's connection follows within microseconds, if its process lives on.
	arrivesWithin = 10 * time.Second
)

// Lead decides where a connection of the task goes. It implements redirect.Decide.
func (m *Mesh) Lead(to netip.AddrPort) (netip.AddrPort, syscall.Errno) {
	m.lock.Lock()
	local, members := m.local, m.members
	m.lock.Unlock()
	if local == nil {
		return to, 0
	}
	listener := local.Addr().(*net.TCPAddr).AddrPort().Port()
	wanted, found := targetOf(to, listener)
	if !found || wanted.port == 0 || wanted.rank == members.Rank || wanted.rank >= members.Workers {
		return to, 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), connectWithin)
	defer cancel()
	way, err := m.open(ctx, wanted)
	if err != nil {
		return to, numberOf(err)
	}
	m.lock.Lock()
	defer m.lock.Unlock()
	m.opened[wanted] = append(m.opened[wanted], way)
	time.AfterFunc(arrivesWithin, func() { m.forget(wanted, way) })
	return wanted.disguise(listener), 0
}

func numberOf(err error) syscall.Errno {
	if number := syscall.Errno(0); errors.As(err, &number) {
		return number
	}
	return syscall.ETIMEDOUT
}

// take returns a pipe that was opened for a connection.
func (m *Mesh) take(wanted target) pipe {
	m.lock.Lock()
	defer m.lock.Unlock()
	ways := m.opened[wanted]
	if len(ways) == 0 {
		return nil
	}
	m.opened[wanted] = ways[1:]
	if len(ways) == 1 {
		delete(m.opened, wanted)
	}
	return ways[0]
}

// forget closes a pipe whose connection never came.
func (m *Mesh) forget(wanted target, way pipe) {
	m.lock.Lock()
	defer m.lock.Unlock()
	if at := slices.Index(m.opened[wanted], way); at >= 0 {
		m.opened[wanted] = slices.Delete(m.opened[wanted], at, at+1)
		go way.Close() // TLS may wait here until it has said goodbye.
	}
}

func (m *Mesh) acceptLocal(listener *net.TCPListener) {
	port := listener.Addr().(*net.TCPAddr).AddrPort().Port()
	for {
		conn, err := listener.AcceptTCP()
		if err != nil { // There are too many open files.
			time.Sleep(10 * time.Millisecond)
			continue
		}
		go func() {
			wanted, found := targetOf(conn.LocalAddr().(*net.TCPAddr).AddrPort(), port)
			if !found { // It came from outside.
				abort(conn)
				return
			}
			way := m.take(wanted)
			if way == nil {
				ctx, cancel := context.WithTimeout(context.Background(), connectWithin)
				defer cancel()
				if way, err = m.open(ctx, wanted); err != nil {
					abort(conn)
					return
				}
			}
			m.join(conn, way, wanted.rank)
		}()
	}
}
