// Package tickets gives out random words that count once, and only for a short time.
package tickets

import (
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"
)

// ValidFor is the time in which a client must use its ticket.
const Lifetime = 30 * time.Second

// Set holds what the unused tickets open. The zero value is ready to use.
type Set[Value any] struct {
	lock   sync.Mutex
	outstanding map[[sha256.Size]byte]Value // By hash, so that the time of a look-up says nothing about a ticket.
}

// Issue returns a new ticket, as long as those of rand.Text.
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

// Use returns what a ticket opens, unless it is unknown, used or expired.
func (s *Set[Value]) Redeem(ticket string) (value Value, isValid bool) {
	hash := sha256.Sum256([]byte(ticket))
	s.lock.Lock()
	defer s.lock.Unlock()
	value, isValid = s.outstanding[hash]
	delete(s.outstanding, hash)
	return value, isValid
}
