package incidents

import (
	"slices"
	"sync"
	"time"
)

const (
	// Readers take 32 incidents of a worker, and the other kinds can have 25.
	maxRefusals = 5
	// A command that has run on for this long did not need what it lacked, such as a host for telemetry.
	survivedAfter = 5 * time.Minute
)

// Refusals remembers the hosts that the gateway has refused most recently.
type Refusals struct {
	lock   sync.Mutex
	recent []refusal
}

type refusal struct {
	Incident
	at time.Time
}

// Add counts one refused connection.
func (r *Refusals) Add(host string, port int, reason string, now time.Time) {
	r.lock.Lock()
	defer r.lock.Unlock()
	added := refusal{Incident{Kind: HostRefused, Count: 1, Reason: reason, Host: printable(host), Port: port}, now}
	isSame := func(known refusal) bool { return known.Host == added.Host && known.Port == port }
	if at := slices.IndexFunc(r.recent, isSame); at >= 0 {
		added.Count += r.recent[at].Count
		r.recent = slices.Delete(r.recent, at, at+1)
	}
	r.recent = append(r.recent, added)
	r.recent = r.recent[max(0, len(r.recent)-maxRefusals):]
}

// Take returns the refusals that could explain a failure now, the latest last, and forgets all.
func (r *Refusals) Take(now time.Time) (found List) {
	r.lock.Lock()
	defer r.lock.Unlock()
	for _, one := range r.recent {
		if now.Sub(one.at) < survivedAfter {
			found = append(found, one.Incident)
		}
	}
	r.recent = nil
	return found
}
