package door

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"dekuper.io/agent/internal/net/gateway"
)

const (
	dialWithin = 10 * time.Second
	// Maximum number of pipes that a link makes at once, and that it has.
	mostMaking = 64
	mostPipes  = 4096
)

// pair is a direction between two workers: `from` opens connections to `to`.
type pair struct{ from, to int }

// count has numbers of pipes since the link began.
type count struct{ wanted, made, making int }

// link leads to one other provider.
type link struct {
	lease *lease
	far   Far
	ctx   context.Context
	close context.CancelFunc

	pipes, sent, received atomic.Int64

	lock    sync.Mutex
	changed chan struct{} // Closes when `counts` or `dials` change.
	counts  map[pair]*count
	making  int
	dials   string       // The address where the other door answers us, "" if it does not.
	asked   *net.TCPConn // The control connection from the other door.
	since   time.Time
	delay   time.Duration // Round trip.
	problem string        // Why the other door cannot be dialled.
}

// State is what the daemon reads about a link.
type State struct {
	Site int  `json:"site"`
	Up   bool `json:"up"`
	// Since is when it went up or down, in Unix milliseconds.
	Since     int64   `json:"since"`
	RoundTrip float64 `json:"roundTripMs,omitempty"`
	Sent      int64   `json:"sent"` // Bytes, with those of TLS.
	Received  int64   `json:"received"`
	Error     string  `json:"error,omitempty"`
}

func newLink(lease *lease, far Far) *link {
	l := &link{lease: lease, far: far, counts: map[pair]*count{}, since: time.Now(), changed: make(chan struct{})}
	l.ctx, l.close = context.WithCancel(lease.ctx)
	if len(far.Door) > 0 {
		go l.control()
	}
	return l
}

func (l *link) state() State {
	l.lock.Lock()
	defer l.lock.Unlock()
	return State{
		Site: l.far.Site, Up: l.isUp(), Since: l.since.UnixMilli(),
		RoundTrip: float64(l.delay.Microseconds()) / 1000,
		Sent:      l.sent.Load(), Received: l.received.Load(), Error: l.problem,
	}
}

func (l *link) isUp() bool { return l.dials != "" || l.asked != nil }

// change changes the link's fields, and then makes the pipes that are missing.
func (l *link) change(edit func()) {
	l.lock.Lock()
	defer l.lock.Unlock()
	wasUp := l.isUp()
	edit()
	if l.isUp() != wasUp {
		l.since = time.Now()
	}
	close(l.changed)
	l.changed = make(chan struct{})
	if l.dials == "" {
		return
	}
	for between, count := range l.counts {
		for ; count.making < count.wanted-count.made && l.making < mostMaking && l.pipes.Load() < mostPipes; l.making++ {
			count.making++
			go l.make(between, l.dials)
		}
	}
}

// wisher returns a function that sets how many pipes are to be made from now on.
func (l *link) wisher(between pair) (wish func(pipes int)) {
	l.lock.Lock()
	defer l.lock.Unlock()
	if l.counts[between] == nil {
		l.counts[between] = &count{}
	}
	count := l.counts[between]
	before := count.made
	return func(pipes int) { l.change(func() { count.wanted = before + pipes }) }
}

// made counts a pipe that the other door has made.
func (l *link) made(between pair) {
	l.change(func() {
		if count := l.counts[between]; count != nil {
			count.made++
		}
	})
}

// make dials the other door and the pod, and joins them.
func (l *link) make(between pair, address string) {
	far, near, err := l.dialBoth(between, address)
	if err != nil {
		sleep(l.ctx, retry)
	}
	l.change(func() {
		l.making--
		l.counts[between].making--
		if err == nil {
			l.counts[between].made++
			l.problem = ""
		} else if l.ctx.Err() == nil {
			l.problem = err.Error()
		}
	})
	if err == nil {
		l.pipes.Add(1)
		defer l.change(func() { l.pipes.Add(-1) })
		l.join(near, far)
	}
}

func (l *link) dialBoth(between pair, address string) (far, near *net.TCPConn, err error) {
	if near, err = l.lease.dialPod(l.ctx, between); err != nil {
		return nil, nil, err
	}
	far, err = l.dialer().dial(l.ctx, address, hello{From: between.from, To: between.to}, l.far.Token)
	if err != nil {
		near.Close()
		return nil, nil, fmt.Errorf("%s: %w", address, err)
	}
	return far, near, nil
}

// join moves bytes until both ends have closed or the link ends.
func (l *link) join(near, far *net.TCPConn) {
	defer context.AfterFunc(l.ctx, func() { near.Close(); far.Close() })()
	defer near.Close()
	defer far.Close()
	gateway.Join(near, far, func(bytes int64) { l.sent.Add(bytes) }, func(bytes int64) { l.received.Add(bytes) })
}

// dialAny dials the other door's addresses in turn, until one accepts the control connection.
func (l *link) dialAny() (conn *net.TCPConn, address string, err error) {
	for _, address := range l.far.Door {
		conn, problem := l.dialer().dial(l.ctx, address, hello{Control: true}, l.far.Token)
		if problem == nil {
			return conn, address, nil
		}
		err = errors.Join(err, fmt.Errorf("%s: %w", address, problem))
	}
	return nil, "", err
}
