// Package mesh connects a worker to the others of a run that uses several providers.
//
// Worker r has the address 127.1.0.(r+1) everywhere. When the task connects to such an address, package redirect asks `Lead` first.
// It opens a *pipe* to the other worker's agent, which dials the port there, and leads the task's connection to a listener of this
// package. So the task learns at once whether something listens, and each of its connections is one connection on the way.
//
// Workers of the same provider are dialled directly. To the others the door brings pipes, with TLS between the agents.
package mesh

import (
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// MaxWorkers follows from the addresses.
const MaxWorkers = 254

// Members is the body of `PUT /mesh`.
type Members struct {
	Rank, Workers int
	Key           string         // The lease's Ed25519 seed, in hex.
	Token         string         // The door and the other workers of the lease present it.
	Near          map[int]string // IP addresses of the lease's other workers, by rank.
	Far           map[int]string // Public keys of the others' leases, by rank: Ed25519 in hex.
	Names         map[int]string // Hostnames of all pods, by rank.
	Ended         []int          // Far workers whose commands are over. Their last bytes still arrive, but nobody waits for them.
	IsGroup       bool           // The lease is one replica of a role: its own workers keep their pods' addresses.
}

// Mesh is this worker's part. Its zero value has no members.
type Mesh struct {
	// Port is the TCP port of the other workers' agents.
	Port string

	connections atomic.Int64 // With workers at other providers.

	lock     sync.Mutex
	members  Members
	identity tls.Certificate
	local    *net.TCPListener  // Where the task's connections arrive. nil before the first `Set`.
	opened   map[target][]pipe // Pipes to ports, for connections that are about to arrive.
	far      map[int]*far
	came     map[int]int   // Pipes that the door has brought, by rank.
	changed  chan struct{} // Closes when the number of wanted pipes changes.
}

// target is a port of a worker.
type target struct {
	rank int
	port uint16
}

// Set takes the members. Connections to members that stay are kept.
func (m *Mesh) Set(members Members) error {
	if err := members.check(); err != nil {
		return err
	}
	identity, err := identify(members.Key)
	if err != nil {
		return err
	}
	m.lock.Lock()
	defer m.lock.Unlock()
	if m.local == nil {
		local, err := Listen("tcp4", ":0")
		if err != nil {
			return err
		}
		m.local, m.opened, m.far, m.came = local.(*net.TCPListener), map[target][]pipe{}, map[int]*far{}, map[int]int{}
		RelaxTimers()
		go m.acceptLocal(m.local)
	}
	m.members, m.identity = members, identity
	for rank, old := range m.far {
		if members.Far[rank] != old.key {
			old.leave()
			delete(m.far, rank)
		}
	}
	for rank, key := range members.Far {
		if m.far[rank] == nil {
			m.far[rank] = newFar(m, rank, key)
		}
		m.far[rank].hasEnded = slices.Contains(members.Ended, rank)
	}
	m.tell()
	return nil
}

func (m Members) check() error {
	if m.Workers < 2 || m.Workers > MaxWorkers {
		return fmt.Errorf("`workers` is %d; it must be from 2 to %d", m.Workers, MaxWorkers)
	}
	if m.Rank < 0 || m.Rank >= m.Workers {
		return fmt.Errorf("`rank` is %d; it must be from 0 to %d", m.Rank, m.Workers-1)
	}
	if m.Token == "" {
		return errors.New("`token` is empty")
	}
	for _, rank := range slices.Concat(slices.Collect(maps.Keys(m.Near)), slices.Collect(maps.Keys(m.Far))) {
		if rank < 0 || rank >= m.Workers || rank == m.Rank {
			return fmt.Errorf("`near` and `far` name worker %d; they must name others of the %d workers", rank, m.Workers)
		}
	}
	for rank, address := range m.Near {
		if net.ParseIP(address) == nil {
			return fmt.Errorf("`near` has %q for worker %d; it must be an IP address", address, rank)
		}
	}
	for rank, key := range m.Far {
		if len(key) != 2*ed25519.PublicKeySize {
			return fmt.Errorf("`far` has %q for worker %d; it must be a public key of %d bytes in hex", key, rank, ed25519.PublicKeySize)
		}
	}
	return nil
}

// IsOn says whether the run uses several providers.
func (m *Mesh) IsOn() bool {
	m.lock.Lock()
	defer m.lock.Unlock()
	return m.local != nil
}

// Members returns the newest members.
func (m *Mesh) Members() Members {
	m.lock.Lock()
	defer m.lock.Unlock()
	return m.members
}

// tell announces a change. The lock must be held.
func (m *Mesh) tell() {
	if m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
}

// wait returns a channel that closes at the next change. The lock must be held.
func (m *Mesh) wait() <-chan struct{} {
	if m.changed == nil {
		m.changed = make(chan struct{})
	}
	return m.changed
}

// Time in which a step of a handshake must end.
const handshakeWithin = 30 * time.Second
