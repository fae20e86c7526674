package intercept

import (
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// notification is the kernel's `struct seccomp_notif`.
type notification struct {
	id        uint64
	thread, _ uint32
	number, _ uint32
	_         uint64
	Arguments [6]uint64
}

// response is the kernel's `struct seccomp_notif_resp`.
type response struct {
	id           uint64
	value        int64
	errno, flags int32
}

// Call is a system call that is blocked until its handler returns.
type Call struct {
	notification
	response response
	listener uintptr
}

func serve(listener uintptr, rules []Rule) {
	for {
		call := &Call{listener: listener}
		switch _, errno := call.ioctl(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call.notification)); errno {
		case 0:
			go call.handle(rules)
		case unix.EINTR, unix.ENOENT:
			// ENOENT means that the caller was killed in the meantime.
		default:
			return
		}
	}
}

func (c *Call) handle(rules []Rule) {
	c.response = response{id: c.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	for _, rule := range rules {
		if rule.Number == c.number {
			rule.Handle(c)
		}
	}
	_, _ = c.ioctl(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&c.response))
}

func (c *Call) ioctl(request uintptr, argument unsafe.Pointer) (uintptr, unix.Errno) {
	result, _, errno := unix.Syscall(unix.SYS_IOCTL, c.listener, request, uintptr(argument))
	return result, errno
}

// procPath returns the path of one of the caller's files in /proc.
func (c *Call) procPath(name string) string { return fmt.Sprintf("/proc/%d/%s", c.thread, name) }

// OpenMemory opens the caller's memory for reading and writing.
func (c *Call) OpenMemory() (*os.File, error) { return os.OpenFile(c.procPath("mem"), os.O_RDWR, 0) }

// IsWaiting reports whether the caller is still blocked. If not, its PID may belong to another process.
func (c *Call) IsWaiting() bool {
	_, errno := c.ioctl(unix.SECCOMP_IOCTL_NOTIF_ID_VALID, unsafe.Pointer(&c.id))
	return errno == 0
}

// Fail makes the call return an error.
func (c *Call) Fail(errno unix.Errno) { c.response = response{id: c.id, errno: -int32(errno)} }

// returnFile makes the call return a duplicate of one of the agent's descriptors. If that fails, as it does
// before Linux 5.9, the kernel executes the call as usual.
func (c *Call) returnFile(descriptor, flags int) {
	// This is the kernel's `struct seccomp_notif_addfd`.
	request := struct {
		id                  uint64
		_, source, _, flags uint32
	}{id: c.id, source: uint32(descriptor), flags: uint32(flags & unix.O_CLOEXEC)}
	if added, errno := c.ioctl(unix.SECCOMP_IOCTL_NOTIF_ADDFD, unsafe.Pointer(&request)); errno == 0 {
		c.response = response{id: c.id, value: int64(added)}
	}
}
