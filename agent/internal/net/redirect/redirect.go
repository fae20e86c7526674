// Package redirect sends connections of a task's processes elsewhere, without rights and without changing the programs.
//
// The kernel holds each `connect` until `Decide` has answered ("seccomp user notification"). A new address is written into the
// caller's memory, and the call goes on with it.
package redirect

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"syscall"

	"dekuper.io/agent/internal/intercept"
)

// Decide returns the address to connect to in place of another, or the error that the caller gets. It may take its time, and is
// called by many goroutines at once.
type Decide func(to netip.AddrPort) (netip.AddrPort, syscall.Errno)

// Rule has `decide` answer each `connect`. If the caller's memory cannot be read, the call goes on unchanged.
func Rule(decide Decide) intercept.Rule {
	return intercept.Rule{Number: syscall.SYS_CONNECT, Handle: func(held *intercept.Call) {
		if number := change(held, decide); number != 0 {
			held.Fail(number)
		}
	}}
}

func change(held *intercept.Call, decide Decide) syscall.Errno {
	place := int64(held.Arguments[1])
	memory, err := held.OpenMemory()
	if err != nil {
		return 0
	}
	defer memory.Close()
	text := make([]byte, min(held.Arguments[2], syscall.SizeofSockaddrInet6))
	if _, err := memory.ReadAt(text, place); err != nil {
		return 0
	}
	to, host, err := parse(text)
	if err != nil {
		return 0
	}
	instead, number := decide(to)
	if number != 0 || instead == to || !held.IsWaiting() {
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
