// Package rawio moves bytes over TCP with system calls of which Go's scheduler learns nothing.
//
// Go expects that a system call may block. If one takes more than 20 µs, as the copy of 100 KB does, the scheduler may
// hand the thread's work to another thread. Go's sockets never block, so on a busy connection that only costs thread
// switches. The functions here still wait in Go's poller, so Close and deadlines work as usual.
package rawio

import (
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"
)

// Conn is a TCP connection whose Read and Write use raw system calls.
type Conn struct{ *net.TCPConn }

// Read implements io.Reader.
func (c Conn) Read(into []byte) (int, error) {
	if len(into) == 0 {
		return 0, nil
	}
	length, err := try(c.TCPConn, syscall.RawConn.Read, "read", withBytes(syscall.SYS_READ, into))
	if length == 0 && err == nil {
		return 0, io.EOF
	}
	return length, err
}

// ReadNow reads what has arrived, without waiting. It returns 0 bytes if there are none, also at the end.
func (c Conn) ReadNow(into []byte) (int, error) {
	return try(c.TCPConn, once, "read", withBytes(syscall.SYS_READ, into))
}

// Write implements io.Writer. Only one goroutine may write at a time.
func (c Conn) Write(bytes []byte) (sent int, err error) {
	for sent < len(bytes) && err == nil {
		var length int
		length, err = try(c.TCPConn, syscall.RawConn.Write, "write", withBytes(syscall.SYS_WRITE, bytes[sent:]))
		sent += length
	}
	return sent, err
}

// call is a system call on a socket that returns a number of bytes.
type call func(socket uintptr) (uintptr, syscall.Errno)

func withBytes(trap uintptr, bytes []byte) call {
	return func(socket uintptr) (uintptr, syscall.Errno) {
		length, _, errno := syscall.RawSyscall(trap, socket, uintptr(unsafe.Pointer(unsafe.SliceData(bytes))), uintptr(len(bytes)))
		return length, errno
	}
}

// poll calls isDone whenever a socket is ready, until that returns true.
type poll func(conn syscall.RawConn, isDone func(socket uintptr) bool) error

// once is a poll that does not wait.
func once(conn syscall.RawConn, isDone func(socket uintptr) bool) error {
	return conn.Control(func(socket uintptr) { isDone(socket) })
}

// try repeats a call as long as the socket is not ready and `wait` goes on. `name` is the call's name in errors.
func try(conn *net.TCPConn, wait poll, name string, do call) (int, error) {
	keepPreemptible()
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var length uintptr
	var errno syscall.Errno
	err = wait(raw, func(socket uintptr) bool {
		for errno = syscall.EINTR; errno == syscall.EINTR; {
			length, errno = do(socket)
		}
		return errno != syscall.EAGAIN
	})
	if err != nil || errno == syscall.EAGAIN {
		return 0, err
	}
	if errno != 0 {
		return 0, os.NewSyscallError(name, errno)
	}
	return int(length), nil
}

var calls atomic.Uint32

// keepPreemptible makes an ordinary system call now and then. Go's monitor thread sleeps while a program is idle, and only
// such a call wakes it early. Without that thread, a flooded connection would never make way for other goroutines.
func keepPreemptible() {
	if calls.Add(1)%256 == 0 {
		syscall.Syscall(syscall.SYS_GETPID, 0, 0, 0)
	}
}
