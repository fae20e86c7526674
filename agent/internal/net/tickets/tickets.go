// Package tickets gives out random words that count once, and only for a short time.
package tickets

import (
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"
)

// ValidFor is the time in which a client must use its ticket.
const ValidFor = 30 * time.Second

// Set holds what the unused tickets open. The zero value is ready to use.
type Set[Opened any] struct {
	lock   sync.Mutex
	unused map[[sha256.Size]byte]Opened // By hash, so that the time of a look-up says nothing about a ticket.
}

// Issue returns a new ticket, as long as those of rand.Text.
func (s *Set[Opened]) Issue(opened Opened) string {
	ticket := rand.Text()
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.unused == nil {
		s.unused = map[[sha256.Size]byte]Opened{}
	}
	s.unused[sha256.Sum256([]byte(ticket))] = opened
	time.AfterFunc(ValidFor, func() { s.Use(ticket) })
	return ticket
}

// Use returns what a ticket opens, unless it is unknown, used or expired.
func (s *Set[Opened]) Use(ticket string) (opened Opened, isValid bool) {
	hash := sha256.Sum256([]byte(ticket))
	s.lock.Lock()
	defer s.lock.Unlock()
	opened, isValid = s.unused[hash]
	delete(s.unused, hash)
	return opened, isValid
}
