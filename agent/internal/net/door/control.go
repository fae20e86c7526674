package door

import (
	"context"
	"encoding/json"
	"net"
	"slices"
	"time"
)

const (
	beat = 5 * time.Second
	// After this time without a beat, the control connection is dialled again. The pipes stay: TCP bridges a longer break.
	silence = 30 * time.Second
	// Longest pause between two tries to dial the other door.
	longestPause = 5 * time.Second
)

// ping is a line from the door that dialled, and news one from the other.
type ping struct {
	Ping  int64         `json:"ping"` // Nanoseconds; only the sender reads them.
	Delay time.Duration `json:"delay"`
}

type news struct {
	Ping int64 `json:"ping,omitempty"`
	// Wishes says how many pipes are wanted since the connection began: from a worker, to a worker, number.
	Wishes [][3]int `json:"wishes"`
}

// control keeps a connection to the other door, over which that asks for pipes.
func (l *link) control() {
	for pause := retry; l.ctx.Err() == nil; pause = min(2*pause, longestPause) {
		conn, address, err := l.dialAny()
		if err == nil {
			pause = retry
			l.change(func() { l.dials, l.problem = address, "" })
			err = l.hear(conn)
			conn.Close()
		}
		l.change(func() {
			l.dials = ""
			if l.ctx.Err() == nil {
				l.problem = err.Error()
			}
		})
		sleep(l.ctx, pause)
	}
}

// hear follows the other door's wishes until the connection breaks.
func (l *link) hear(conn *net.TCPConn) error {
	begun, done := time.Now(), make(chan struct{})
	defer close(done)
	go func() {
		defer conn.Close()
		lines := json.NewEncoder(conn)
		for tick := time.Tick(beat); ; {
			l.lock.Lock()
			delay := l.delay
			l.lock.Unlock()
			if lines.Encode(ping{int64(time.Since(begun)), delay}) != nil {
				return
			}
			select {
			case <-tick:
			case <-done:
				return
			case <-l.ctx.Done():
				return
			}
		}
	}()
	wanted := map[pair]func(int){}
	for lines := newLines(conn); ; {
		conn.SetReadDeadline(time.Now().Add(silence))
		var next news
		if err := lines.read(&next); err != nil {
			return err
		}
		if next.Ping > 0 {
			l.change(func() { l.delay = time.Since(begun) - time.Duration(next.Ping) })
		}
		for _, wish := range next.Wishes {
			between := pair{wish[0], wish[1]}
			if !slices.Contains(l.far.Ranks, between.from) || !l.lease.has(between.to) {
				continue
			}
			if wanted[between] == nil {
				wanted[between] = l.wisher(between)
			}
			wanted[between](wish[2])
		}
	}
}

// ask tells our wishes to a door that has dialled us. It tells none while we can dial that door ourselves.
func (l *link) ask(conn *net.TCPConn) {
	l.change(func() {
		if l.asked != nil {
			l.asked.Close() // The other door has dialled again because it lost that connection.
		}
		l.asked = conn
	})
	defer l.change(func() {
		if l.asked == conn {
			l.asked = nil
		}
	})
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	pings := make(chan ping)
	go func() {
		defer close(pings)
		for lines := newLines(conn); ; {
			conn.SetReadDeadline(time.Now().Add(silence))
			var next ping
			if lines.read(&next) != nil {
				return
			}
			select {
			case pings <- next:
			case <-ctx.Done():
				return
			}
		}
	}()
	before := map[pair]int{}
	l.lock.Lock()
	for between, count := range l.counts {
		before[between] = count.made
	}
	l.lock.Unlock()
	lines := json.NewEncoder(conn)
	for echo := int64(0); ; {
		l.lock.Lock()
		changed, wishes := l.changed, [][3]int{}
		for between, count := range l.counts {
			if l.dials == "" {
				wishes = append(wishes, [3]int{between.from, between.to, count.wanted - before[between]})
			}
		}
		l.lock.Unlock()
		if lines.Encode(news{echo, wishes}) != nil {
			return
		}
		echo = 0
		select {
		case <-changed:
		case next, works := <-pings:
			if !works {
				return
			}
			echo = next.Ping
			if next.Delay > 0 {
				l.lock.Lock()
				l.delay = next.Delay
				l.lock.Unlock()
			}
		case <-l.ctx.Done():
			return
		}
	}
}
