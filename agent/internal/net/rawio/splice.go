package rawio

import (
	"errors"
	"io"
	"net"
	"syscall"
)

const (
	pipeSize    = 256 << 10 // Bytes.
	nonblocking = 2         // SPLICE_F_NONBLOCK, which package syscall lacks.
)

// Splice lets the kernel move bytes from one connection to another (splice(2)). It calls count with the number of bytes
// after each write. It returns nil after a regular end of `from`.
func Splice(to, from *net.TCPConn, count func(bytes int64)) error {
	var ends [2]int
	if syscall.Pipe2(ends[:], syscall.O_NONBLOCK|syscall.O_CLOEXEC) == nil {
		defer syscall.Close(ends[0])
		defer syscall.Close(ends[1])
		if err := through(uintptr(ends[1]), uintptr(ends[0]), to, from, count); err != nil {
			return err
		}
	}
	// Bytes are left if there was no pipe, or if the sender has sent urgent data: splice takes that for the end.
	for piece := make([]byte, 4<<10); ; {
		length, err := Conn{from}.Read(piece)
		if err == io.EOF {
			return nil
		}
		sent, failed := Conn{to}.Write(piece[:length])
		count(int64(sent))
		if err := errors.Join(err, failed); err != nil {
			return err
		}
	}
}

// through moves bytes through a pipe with these ends, until splice reports an end.
func through(in, out uintptr, to, from *net.TCPConn, count func(bytes int64)) error {
	syscall.Syscall(syscall.SYS_FCNTL, in, syscall.F_SETPIPE_SZ, pipeSize) // A smaller pipe is only slower.
	fill := func(socket uintptr) (uintptr, syscall.Errno) { return splice(in, socket) }
	drain := func(socket uintptr) (uintptr, syscall.Errno) { return splice(socket, out) }
	for {
		held, err := try(from, syscall.RawConn.Read, "splice", fill)
		if held == 0 {
			return err
		}
		for held > 0 {
			sent, err := try(to, syscall.RawConn.Write, "splice", drain)
			if err != nil {
				return err
			}
			count(int64(sent))
			held -= sent
		}
	}
}

func splice(to, from uintptr) (uintptr, syscall.Errno) {
	length, _, errno := syscall.RawSyscall6(syscall.SYS_SPLICE, from, 0, to, 0, pipeSize, nonblocking)
	return length, errno
}
