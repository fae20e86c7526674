// Package tickets issues random, single-use tokens that expire after a short time.
package tickets

import (
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"
)

// Lifetime is how long a ticket stays valid after it is issued.
const Lifetime = 30 * time.Second

// Set maps outstanding tickets to the values that they grant access to. The zero value is ready to use.
type Set[Value any] struct {
	lock sync.Mutex
	// outstanding is keyed by the ticket's hash, so that the timing of a lookup reveals nothing about a
	// ticket.
	outstanding map[[sha256.Size]byte]Value
}

// Issue returns a new ticket for value. Tickets have the same length as the result of rand.Text.
func (s *Set[Value]) Issue(value Value) string {
	ticket := rand.Text()
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.outstanding == nil {
		s.outstanding = map[[sha256.Size]byte]Value{}
	}
	s.outstanding[sha256.Sum256([]byte(ticket))] = value
	time.AfterFunc(Lifetime, func() { s.Redeem(ticket) })
	return ticket
}

// Redeem invalidates a ticket and returns its value. isValid is false for an unknown, used or expired ticket.
func (s *Set[Value]) Redeem(ticket string) (value Value, isValid bool) {
	hash := sha256.Sum256([]byte(ticket))
	s.lock.Lock()
	defer s.lock.Unlock()
	value, isValid = s.outstanding[hash]
	delete(s.outstanding, hash)
	return value, isValid
}
