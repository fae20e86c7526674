package sessions

import (
	"bytes"
	"io"
	"sync"

	"dekuper.io/agent/internal/sessions/frames"
)

const (
	// scrollbackBytes is how much recent output a terminal is guaranteed to retain. The buffer can grow to
	// twice this size.
	scrollbackBytes = 256 << 10

	skippedNotice = "\r\n[Output was skipped, because it came faster than this connection carries it.]\r\n"
)

// terminal is a command that keeps running after its callers disconnect, like a tmux session. The terminal
// never waits for callers to read its output, so an unattended job does not block.
type terminal struct {
	// inputLock is held while a frame is written to the command, so that callers' frames do not interleave.
	inputLock sync.Mutex
	command   io.ReadWriteCloser

	// lock guards the fields below, and the isClosed field of each attachment.
	lock       sync.Mutex
	changed    *sync.Cond
	scrollback []byte
	// droppedBytes counts the output that has been discarded from the start of the scrollback.
	droppedBytes int64
	// endPayload is the payload of the command's End frame, which carries its exit code.
	endPayload []byte
	hasEnded   bool
}

// Attach connects to the named terminal, calling start to create the terminal if it does not exist.
//
// The returned stream carries frames (see package frames). The first frame read is the scrollback, and each
// write must be one whole frame. Closing the stream detaches the caller and leaves the command running.
func (s *Set) Attach(name string, start func() (io.ReadWriteCloser, error)) (io.ReadWriteCloser, error) {
	s.attaching.Lock()
	defer s.attaching.Unlock()
	if running := s.terminals[name]; running != nil {
		return running.attach(), nil
	}
	release, err := s.Reserve()
	if err != nil {
		return nil, err
	}
	command, err := start()
	if err != nil {
		release()
		return nil, err
	}
	started := &terminal{command: command}
	started.changed = sync.NewCond(&started.lock)
	if s.terminals == nil {
		s.terminals = map[string]*terminal{}
	}
	s.terminals[name] = started
	first := started.attach()
	go func() {
		endPayload := started.recordOutput()
		// Free the name before announcing that the command has ended, so that a caller can immediately start
		// a new terminal with the same name.
		s.attaching.Lock()
		delete(s.terminals, name)
		s.attaching.Unlock()
		_ = command.Close()
		release()
		started.update(func() { started.endPayload, started.hasEnded = endPayload, true })
	}()
	return first, nil
}

// update runs change under the lock, and wakes the attached readers.
func (t *terminal) update(change func()) {
	t.lock.Lock()
	defer t.lock.Unlock()
	change()
	t.changed.Broadcast()
}

// recordOutput adds the command's output to the scrollback. It returns the End frame's payload, or nil if a
// read fails before that frame arrives.
func (t *terminal) recordOutput() []byte {
	for {
		stream, payload, err := frames.Read(t.command)
		if err != nil {
			return nil
		}
		if stream == frames.End {
			return payload
		}
		t.update(func() {
			t.scrollback = append(t.scrollback, payload...)
			if excess := len(t.scrollback) - scrollbackBytes; excess > scrollbackBytes {
				t.scrollback = append(t.scrollback[:0], t.scrollback[excess:]...)
				t.droppedBytes += int64(excess)
			}
		})
	}
}

// attach returns a new view of the terminal, which starts with the scrollback.
func (t *terminal) attach() *attachment {
	t.lock.Lock()
	defer t.lock.Unlock()
	a := &attachment{terminal: t, offset: t.droppedBytes + int64(len(t.scrollback))}
	a.queueFrame(frames.Scrollback, t.scrollback)
	return a
}

// attachment is one caller's view of a terminal.
type attachment struct {
	terminal *terminal
	// offset is the position, in the command's whole output, of the next byte to send to this caller.
	offset   int64
	unread   bytes.Buffer
	isClosed bool
}

func (a *attachment) queueFrame(stream byte, payload []byte) {
	_, _ = (&frames.Writer{Out: &a.unread}).Stream(stream).Write(payload) // Writing to a buffer cannot fail.
}

func (a *attachment) Read(buffer []byte) (int, error) {
	t := a.terminal
	t.lock.Lock()
	defer t.lock.Unlock()
	for a.unread.Len() == 0 && !a.isClosed {
		switch at := a.offset - t.droppedBytes; {
		case at < 0:
			a.queueFrame(frames.Stdout, []byte(skippedNotice))
			a.offset = t.droppedBytes
		case at < int64(len(t.scrollback)):
			a.queueFrame(frames.Stdout, t.scrollback[at:])
			a.offset = t.droppedBytes + int64(len(t.scrollback))
		case t.hasEnded:
			if t.endPayload != nil {
				a.queueFrame(frames.End, t.endPayload)
			}
			a.isClosed = true
		default:
			t.changed.Wait()
		}
	}
	return a.unread.Read(buffer)
}

func (a *attachment) Write(frame []byte) (int, error) {
	a.terminal.inputLock.Lock()
	defer a.terminal.inputLock.Unlock()
	return a.terminal.command.Write(frame)
}

func (a *attachment) Close() error {
	a.terminal.update(func() {
		a.isClosed = true
		a.unread.Reset()
	})
	return nil
}
