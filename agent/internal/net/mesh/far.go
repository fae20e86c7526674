package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"syscall"
	"time"
)

const (
	// Pipes that wait for use, for each far worker. Their number doubles when a connection finds none.
	fewSpare, mostSpare = 4, 32
	// If more come, they are closed.
	mostReady = 64
	// Pause after a pipe that failed, so that a wrong key does not keep the door busy.
	pause = time.Second
)

// far holds the pipes to one worker at another provider. The mesh's lock guards its fields.
type far struct {
	mesh    *Mesh
	rank    int
	key     string // Public, in hex.
	gone    bool
	ready   []*spared
	spare   int                  // Number of pipes that are to wait for use.
	waiting int                  // Connections that wait for a pipe.
	breaks  map[*func()]struct{} // One for each pipe that is not in `ready`.

	hasEnded bool // New connections fail at once.
}

// errReplaced means that another worker has taken this one's rank.
var errReplaced = errors.New("the worker was replaced")

// spared is a pipe that waits for use. Something reads from it all the time, to notice its end.
type spared struct {
	*tls.Conn
	answers chan byte // Closes when the pipe breaks.
}

func newFar(m *Mesh, rank int, key string) *far {
	return &far{mesh: m, rank: rank, key: key, spare: fewSpare, breaks: map[*func()]struct{}{}}
}

// wanted is the number of pipes that the door is to have brought in all.
func (f *far) wanted() int { return f.mesh.came[f.rank] + max(0, f.spare+f.waiting-len(f.ready)) }

// enter registers a connection that `leave` breaks. It returns the function that removes it.
func (f *far) enter(stop func()) (done func()) {
	f.mesh.lock.Lock()
	defer f.mesh.lock.Unlock()
	if f.gone {
		go stop()
		return func() {}
	}
	f.breaks[&stop] = struct{}{}
	return func() {
		f.mesh.lock.Lock()
		defer f.mesh.lock.Unlock()
		delete(f.breaks, &stop)
	}
}

// leave breaks all connections with a worker that was replaced. The mesh's lock must be held.
func (f *far) leave() {
	f.gone = true
	for stop := range f.breaks {
		go (*stop)()
	}
	for _, way := range f.ready {
		go abort(way.Conn)
	}
	f.ready = nil
}

// open returns a pipe whose other end is connected to a port. It waits for one while the way is broken.
func (f *far) open(ctx context.Context, port uint16) (pipe, error) {
	for {
		way, err := f.take(ctx)
		if err != nil {
			return nil, err
		}
		if _, err := way.Write([]byte{byte(port >> 8), byte(port)}); err != nil {
			abort(way.Conn)
			continue
		}
		select {
		case number, works := <-way.answers:
			if !works {
				abort(way.Conn)
				continue
			}
			if number == 0 {
				return f.hand(way)
			}
			f.keep(way)
			return nil, syscall.Errno(number)
		case <-time.After(answersWithin):
			abort(way.Conn)
		case <-ctx.Done():
			abort(way.Conn)
			return nil, ctx.Err()
		}
	}
}

// take takes a ready pipe, the newest first.
func (f *far) take(ctx context.Context) (*spared, error) {
	f.mesh.lock.Lock()
	defer f.mesh.lock.Unlock()
	f.waiting++
	defer func() { f.waiting-- }()
	if len(f.ready) == 0 {
		f.spare = min(2*f.spare, mostSpare)
	}
	f.mesh.tell()
	for len(f.ready) == 0 || f.hasEnded {
		if f.gone {
			return nil, errReplaced
		}
		if f.hasEnded {
			return nil, syscall.EHOSTUNREACH
		}
		changed := f.mesh.wait()
		f.mesh.lock.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		f.mesh.lock.Lock()
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	last := len(f.ready) - 1
	way := f.ready[last]
	f.ready = f.ready[:last]
	return way, nil
}

// hand gives a connected pipe away, unless the worker was replaced meanwhile.
func (f *far) hand(way *spared) (pipe, error) {
	f.mesh.lock.Lock()
	defer f.mesh.lock.Unlock()
	if f.gone {
		go abort(way.Conn)
		return nil, errReplaced
	}
	return way.Conn, nil
}

// keep puts a pipe back that is not connected yet.
func (f *far) keep(way *spared) {
	f.mesh.lock.Lock()
	defer f.mesh.lock.Unlock()
	f.add(way)
}

// add makes a pipe ready for use. The mesh's lock must be held.
func (f *far) add(way *spared) {
	if f.gone || len(f.ready) >= mostReady {
		go abort(way.Conn)
		return
	}
	f.ready = append(f.ready, way)
	f.mesh.tell()
}

// bring takes a connection that leads to the far worker's agent.
func (f *far) bring(conn *net.TCPConn) {
	secret := tls.Client(carry(conn), f.security())
	err := greet(secret, func() error {
		_, err := io.ReadFull(secret, make([]byte, 1)) // Now the other end has accepted our key too.
		return err
	})
	if err != nil {
		abort(conn)
		time.Sleep(pause)
	}
	f.mesh.lock.Lock()
	defer f.mesh.lock.Unlock()
	f.mesh.came[f.rank]++
	if err != nil {
		f.mesh.tell()
		return
	}
	way := &spared{secret, make(chan byte, 1)}
	f.add(way)
	go f.listen(way)
}

// listen reads the answers until the pipe is connected. If the pipe breaks while it waits for use, it removes it.
func (f *far) listen(way *spared) {
	answer := make([]byte, 1)
	for {
		if _, err := io.ReadFull(way, answer); err != nil || len(way.answers) > 0 { // More answers than questions.
			break
		}
		way.answers <- answer[0]
		if answer[0] == 0 {
			return
		}
	}
	close(way.answers)
	f.mesh.lock.Lock()
	defer f.mesh.lock.Unlock()
	if at := slices.Index(f.ready, way); at >= 0 {
		f.ready = slices.Delete(f.ready, at, at+1)
		f.mesh.tell()
		go abort(way.Conn)
	}
}

// security returns the settings for pipes to the worker.
func (f *far) security() *tls.Config {
	f.mesh.lock.Lock()
	defer f.mesh.lock.Unlock()
	return secure(f.mesh.identity, f.key)
}

// greet does the TLS handshake and what follows it, within a time limit.
func greet(secret *tls.Conn, then func() error) error {
	secret.SetDeadline(time.Now().Add(handshakeWithin))
	return errors.Join(secret.Handshake(), then(), secret.SetDeadline(time.Time{}))
}
