// Package redirect sends connections of a task's processes elsewhere, without rights and without changing the programs.
//
// The kernel holds each `connect` until `Decide` has answered ("seccomp user notification"). A new address is written into the
// caller's memory, and the call goes on with it.
package redirect

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"unsafe"
)

// Decide returns the address to connect to in place of another, or the error that the caller gets. It may take its time, and is
// called by many goroutines at once.
type Decide func(to netip.AddrPort) (netip.AddrPort, syscall.Errno)

// Redirect starts processes whose connections it decides, and those of their children.
type Redirect struct {
	start  chan *exec.Cmd
	result chan error
	decide Decide
}

// New fails if the kernel does not offer this: before Linux 5.5, and in some sandboxes.
func New(decide Decide) (*Redirect, error) {
	r := &Redirect{start: make(chan *exec.Cmd), result: make(chan error), decide: decide}
	ready := make(chan error)
	go r.work(ready)
	if err := <-ready; err != nil {
		return nil, fmt.Errorf("the kernel does not report connections: %w", err)
	}
	return r, nil
}

// Start does what `command.Start` does.
func (r *Redirect) Start(command *exec.Cmd) error {
	r.start <- command
	return <-r.result
}

// work starts all processes from one thread, because the filter belongs to a thread and its children.
func (r *Redirect) work(ready chan<- error) {
	runtime.LockOSThread()
	listener, err := watchConnects()
	ready <- err
	if err != nil {
		return
	}
	go r.follow(listener)
	for command := range r.start {
		r.result <- command.Start()
	}
}

// notice is the kernel's `struct seccomp_notif`.
type notice struct {
	id            uint64
	thread, flags uint32
	call, machine uint32
	instruction   uint64
	arguments     [6]uint64
}

// answer is the kernel's `struct seccomp_notif_resp`.
type answer struct {
	id           uint64
	value        int64
	error, flags int32
}

// The requests of package linux/seccomp.h.
const (
	receive = 0xc0502100
	send    = 0xc0182101
	isValid = 0x40082102

	goOn = 1 // The kernel makes the call after all.
)

func (r *Redirect) follow(listener uintptr) {
	for {
		held := &notice{}
		_, _, number := syscall.Syscall(syscall.SYS_IOCTL, listener, receive, uintptr(unsafe.Pointer(held)))
		switch number {
		case 0:
			go r.settle(listener, held)
		case syscall.EINTR, syscall.ENOENT: // ENOENT: the caller was killed meanwhile.
		default:
			return
		}
	}
}

// settle decides one call. If the caller's memory cannot be read, the call goes on unchanged.
func (r *Redirect) settle(listener uintptr, held *notice) {
	number := r.change(held, func() bool {
		_, _, gone := syscall.Syscall(syscall.SYS_IOCTL, listener, isValid, uintptr(unsafe.Pointer(&held.id)))
		return gone == 0
	})
	reply := &answer{id: held.id, error: -int32(number)}
	if number == 0 {
		reply.flags = goOn
	}
	syscall.Syscall(syscall.SYS_IOCTL, listener, send, uintptr(unsafe.Pointer(reply)))
}

func (r *Redirect) change(held *notice, stillWaits func() bool) syscall.Errno {
	place := int64(held.arguments[1])
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", held.thread), os.O_RDWR, 0)
	if err != nil {
		return 0
	}
	defer memory.Close()
	text := make([]byte, min(held.arguments[2], syscall.SizeofSockaddrInet6))
	if _, err := memory.ReadAt(text, place); err != nil {
		return 0
	}
	to, host, err := parse(text)
	if err != nil {
		return 0
	}
	instead, number := r.decide(to)
	if number != 0 || instead == to || !stillWaits() {
		return number
	}
	binary.BigEndian.PutUint16(text[2:], instead.Port())
	address := instead.Addr().As4()
	copy(text[host:], address[:])
	if _, err := memory.WriteAt(text, place); err != nil {
		return syscall.EFAULT
	}
	return 0
}

// parse reads a `sockaddr`. host is where its four bytes of IPv4 begin, which dual-stack sockets put into an IPv6 address.
func parse(text []byte) (to netip.AddrPort, host int, err error) {
	if len(text) < syscall.SizeofSockaddrInet4 {
		return to, 0, errors.New("too short")
	}
	var address netip.Addr
	switch binary.NativeEndian.Uint16(text) {
	case syscall.AF_INET:
		host = 4
		address = netip.AddrFrom4([4]byte(text[4:8]))
	case syscall.AF_INET6:
		if len(text) < 24 {
			return to, 0, errors.New("too short")
		}
		host = 20
		address = netip.AddrFrom16([16]byte(text[8:24]))
	}
	if !address.Unmap().Is4() {
		return to, 0, errors.New("not IPv4")
	}
	return netip.AddrPortFrom(address.Unmap(), binary.BigEndian.Uint16(text[2:])), host, nil
}
