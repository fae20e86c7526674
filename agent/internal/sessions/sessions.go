// Package sessions keeps commands running while their callers are away, and loses none of their input and output.
package sessions

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	"dekuper.io/agent/internal/sessions/frames"
)

const (
	// How long a command waits for its caller to reconnect.
	callerReturnsWithin = 2 * time.Minute

	// Bytes of an answer that the caller has not confirmed. The command waits if there are more.
	holds = 1 << 20

	most = 64
)

// Session is a command whose caller can reconnect without losing or repeating data. On each connection, both
// sides first send a frame with the number of bytes received so far. Later the caller sends confirmations.
type Session struct {
	streams io.ReadWriteCloser // The command's streams, as frames.
	end     func()

	input sync.Mutex // Held while a frame goes to the command. Guards heard.
	heard int64      // Bytes of the caller's frames that went to the command.

	lock      sync.Mutex // Guards the fields below.
	news      *sync.Cond
	caller    int    // Number of the newest connection. Only that one counts.
	confirmed int64  // Bytes of the answer that the caller has got.
	answer    []byte // The unconfirmed bytes after those.
	ended     bool   // True if the answer is complete.
	left      bool   // True if the caller has ended the session.
	away      *time.Timer
}

// Set holds the sessions of one pod, by the names that their callers chose. The zero value is ready to use.
type Set struct {
	lock   sync.Mutex
	byName map[string]*Session
	had    map[string]bool
	direct int // Terminals, and sessions that end with their connection. They only count towards the limit.

	attaching sync.Mutex // Guards terminals. Held while one starts, so that two callers get the same.
	terminals map[string]*terminal
}

// Reserve counts a session that is not kept here, until `leave` is called.
func (s *Set) Reserve() (leave func(), err error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	if err := s.requireRoom(); err != nil {
		return nil, err
	}
	s.direct++
	return func() {
		s.lock.Lock()
		defer s.lock.Unlock()
		s.direct--
	}, nil
}

func (s *Set) requireRoom() error {
	if len(s.byName)+s.direct >= most {
		return fmt.Errorf("this worker has %d sessions; there can be no more", most)
	}
	return nil
}

// Had tells whether a session of this name ever began in this pod.
func (s *Set) Had(name string) bool {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.had[name]
}

// Find returns nil if there is no such session, or if it has ended.
func (s *Set) Find(name string) *Session {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.byName[name]
}

// Add makes a session of a command that has begun. `streams` are the command's, as frames; closing them ends it.
func (s *Set) Add(name string, streams io.ReadWriteCloser) (*Session, error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	if err := s.requireRoom(); err != nil {
		streams.Close()
		return nil, err
	}
	added := &Session{streams: streams, end: func() { s.end(name) }}
	added.news = sync.NewCond(&added.lock)
	added.away = time.AfterFunc(callerReturnsWithin, added.end)
	if s.byName == nil {
		s.byName, s.had = map[string]*Session{}, map[string]bool{}
	}
	s.byName[name], s.had[name] = added, true
	go added.collect()
	return added, nil
}

// end ends a session's command, if that still runs.
func (s *Set) end(name string) {
	s.lock.Lock()
	ended := s.byName[name]
	delete(s.byName, name)
	s.lock.Unlock()
	if ended != nil {
		ended.away.Stop()
		ended.streams.Close()
		ended.lock.Lock()
		ended.answer = nil // `collect` may wait for room.
		ended.lock.Unlock()
		ended.news.Broadcast()
	}
}

// collect buffers the command's output.
func (s *Session) collect() {
	buffer := make([]byte, 64<<10)
	for {
		length, err := s.streams.Read(buffer)
		s.lock.Lock()
		for len(s.answer) >= holds {
			s.news.Wait()
		}
		s.answer = append(s.answer, buffer[:length]...)
		s.ended = err != nil
		s.lock.Unlock()
		s.news.Broadcast()
		if err != nil {
			return
		}
	}
}

// Join serves one connection of the caller, which replaces the previous one. It returns when the connection or the session has ended.
func (s *Session) Join(ctx context.Context, body io.Reader, answer io.Writer) {
	s.input.Lock()
	s.lock.Lock()
	s.caller++
	s.away.Stop()
	number, heard := s.caller, s.heard
	s.lock.Unlock()
	s.input.Unlock()
	s.news.Broadcast()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() {
		s.lock.Lock() // Without the lock, `next` could miss the broadcast.
		defer s.lock.Unlock()
		s.news.Broadcast()
	})
	got, _ := json.Marshal(heard)
	(&frames.Writer{Out: answer}).Stream(frames.Got).Write(got)
	first := make(chan int64, 1)
	go func() {
		defer cancel()
		s.listen(body, number, first)
	}()
	isDone := false
	select {
	case sent := <-first:
		for {
			part, more := s.next(ctx, number, sent)
			if len(part) == 0 {
				isDone = !more
				break
			}
			if _, err := answer.Write(part); err != nil {
				break
			}
			sent += int64(len(part))
		}
	case <-ctx.Done():
	}
	s.lock.Lock()
	isDone = isDone || s.left
	if s.caller == number {
		s.away.Reset(callerReturnsWithin)
	}
	s.lock.Unlock()
	if isDone {
		s.end()
	}
}

// next waits for the answer's bytes from an offset on. Without any, more tells whether some could still come.
func (s *Session) next(ctx context.Context, number int, from int64) (part []byte, more bool) {
	s.lock.Lock()
	defer s.lock.Unlock()
	for s.caller == number && ctx.Err() == nil {
		if at := from - s.confirmed; at >= 0 && at < int64(len(s.answer)) {
			return append(part, s.answer[at:]...), true
		}
		if s.ended {
			return nil, false
		}
		s.news.Wait()
	}
	return nil, true
}

// listen forwards the caller's frames until it ends the session or disconnects. first receives the caller's initial byte count.
func (s *Session) listen(body io.Reader, number int, first chan<- int64) {
	for {
		stream, text, err := frames.Read(body)
		if err != nil {
			return
		}
		switch stream {
		case frames.Got:
			var got int64
			if json.Unmarshal(text, &got) == nil {
				s.confirm(got)
				select {
				case first <- got:
				default:
				}
			}
		case frames.End:
			s.lock.Lock()
			s.left = true
			s.lock.Unlock()
			return
		default:
			s.pass(stream, text, number)
		}
	}
}

// pass forwards a frame to the command, unless the caller has a newer connection on which it will send the frame again.
func (s *Session) pass(stream byte, text []byte, number int) {
	s.input.Lock()
	defer s.input.Unlock()
	s.lock.Lock()
	isNewest := s.caller == number
	s.lock.Unlock()
	if isNewest {
		s.heard += int64(frames.HeadBytes + len(text))
		(&frames.Writer{Out: s.streams}).Stream(stream).Write(text)
	}
}

// confirm deletes the bytes that the caller has received.
func (s *Session) confirm(got int64) {
	s.lock.Lock()
	defer s.lock.Unlock()
	if length := min(got-s.confirmed, int64(len(s.answer))); length > 0 {
		s.answer = append([]byte(nil), s.answer[length:]...)
		s.confirmed += length
		s.news.Broadcast()
	}
}
