package container

import (
	"io"
	"math"
	"os"
	"sync"
	"syscall"
)

// Maximum number of bytes in a pipe, so that a program that writes endlessly cannot block `Settle`.
const pipeHolds = 1 << 20

// Output copies a command's output from a pipe or a terminal. Background programs may keep the pipe open
// after the command's end. So use `Settle` to wait for the command's own output.
type Output struct {
	Ended  chan struct{} // Closes when the copying has ended.
	from   *os.File
	to     io.Writer
	lock   sync.Mutex // Held from reading to writing, to keep the order.
	buffer [64 << 10]byte
}

// CopyOutput copies in the background until `from` ends or is closed.
func CopyOutput(from *os.File, to io.Writer) *Output {
	o := &Output{Ended: make(chan struct{}), from: from, to: to}
	go func() {
		defer close(o.Ended)
		defer from.Close()
		if waiting, err := from.SyscallConn(); err == nil {
			waiting.Read(func(from uintptr) (ended bool) { return o.take(from, math.MaxInt) })
		}
	}()
	return o
}

// Settle returns when everything that was written before the call has been copied.
func (o *Output) Settle() {
	if now, err := o.from.SyscallConn(); err == nil {
		now.Control(func(from uintptr) { o.take(from, pipeHolds) })
	}
}

// take copies the available bytes, up to about this number.
func (o *Output) take(from uintptr, most int) (ended bool) {
	o.lock.Lock()
	defer o.lock.Unlock()
	for most > 0 {
		length, err := syscall.Read(int(from), o.buffer[:])
		if err == syscall.EINTR {
			continue
		}
		if length <= 0 {
			return err != syscall.EAGAIN
		}
		o.to.Write(o.buffer[:length])
		most -= length
		o.lock.Unlock() // Lets `Settle` take the lock even if a program never stops writing.
		o.lock.Lock()
	}
	return false
}
