package intercept

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// openOnAMD64 is the number of open(2). On arm64, there is only openat(2).
const openOnAMD64 = 2

// WaitForLeases returns the rules that hide a snapshot's file leases from non-blocking opens.
//
// A program that opens a leased file for writing normally waits until the agent has copied the file. With
// O_NONBLOCK, as in touch and truncate, the open would fail with EAGAIN instead. So the agent opens the file
// without that flag, and hands the descriptor to the program.
func WaitForLeases() []Rule {
	var hasSandbox atomic.Bool
	ruleFor := func(number, flagsAt uint32) Rule {
		conditions := []Condition{
			{flagsAt, unix.O_NONBLOCK, true},
			{flagsAt, unix.O_ACCMODE, true},
			{flagsAt, unix.O_EXCL | unix.O_DIRECTORY | unix.O_PATH, false},
		}
		return Rule{number, conditions, func(call *Call) {
			folder, flags := unix.AT_FDCWD, int(int32(call.Arguments[flagsAt]))
			if number == unix.SYS_OPENAT {
				folder = int(int32(call.Arguments[0]))
			}
			// After any error, the kernel executes the call and finds the right result itself.
			if target, err := call.resolve(folder, call.Arguments[flagsAt-1], flags); err == nil {
				defer unix.Close(target)
				if isOrdinaryFile(target) && call.IsWaiting() {
					call.openBlocking(target, flags, hasSandbox.Load() || !call.hasAgentsUser())
				}
			}
		}}
	}
	rules := []Rule{
		ruleFor(unix.SYS_OPENAT, 2),
		{Number: unix.SYS_LANDLOCK_RESTRICT_SELF, Handle: func(*Call) { hasSandbox.Store(true) }},
	}
	if runtime.GOARCH == "amd64" {
		rules = append(rules, ruleFor(openOnAMD64, 1))
	}
	return rules
}

// openBlocking opens the file behind an O_PATH descriptor for the caller. If the caller may have fewer rights
// than the agent, it only waits for the lease to end, and leaves the open to the kernel.
func (c *Call) openBlocking(target, flags int, mayHaveFewerRights bool) {
	blocking := flags &^ (unix.O_NONBLOCK | unix.O_NOFOLLOW | unix.O_CREAT)
	if mayHaveFewerRights {
		blocking = unix.O_WRONLY
	}
	descriptor, err := unix.Open(fmt.Sprint("/proc/self/fd/", target), blocking|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer unix.Close(descriptor)
	if !mayHaveFewerRights && unix.SetNonblock(descriptor, true) == nil {
		c.returnFile(descriptor, flags)
	}
}

// resolve returns an O_PATH descriptor for the path at an address in the caller's memory. A relative path
// starts at the caller's descriptor folder.
func (c *Call) resolve(folder int, address uint64, flags int) (int, error) {
	memory, err := c.OpenMemory()
	if err != nil {
		return 0, err
	}
	defer memory.Close()
	buffer := make([]byte, unix.PathMax)
	// The read ends early if the path lies at the end of a mapping.
	length, _ := memory.ReadAt(buffer, int64(address))
	name, _, isTerminated := bytes.Cut(buffer[:length], []byte{0})
	if !isTerminated {
		return 0, unix.ENAMETOOLONG
	}
	// Links such as /dev/stdout are not followed, because they would lead to the agent's own descriptors.
	how := unix.OpenHow{
		Flags:   uint64(unix.O_PATH | unix.O_CLOEXEC | flags&unix.O_NOFOLLOW),
		Resolve: unix.RESOLVE_NO_MAGICLINKS,
	}
	start := fmt.Sprint("fd/", folder)
	if strings.HasPrefix(string(name), "/") {
		start, how.Resolve = "root", how.Resolve|unix.RESOLVE_IN_ROOT
	} else if folder == unix.AT_FDCWD {
		start = "cwd"
	}
	base, err := unix.Open(c.procPath(start), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(base)
	for {
		// EAGAIN means that a rename has raced with a path that contains "..".
		if target, err := unix.Openat2(base, string(name), &how); !errors.Is(err, unix.EAGAIN) || !c.IsWaiting() {
			return target, err
		}
	}
}

func (c *Call) hasAgentsUser() bool {
	var stat unix.Stat_t
	return unix.Stat(c.procPath(""), &stat) == nil && int(stat.Uid) == os.Geteuid()
}

// isOrdinaryFile reports whether a descriptor refers to a regular file on a file system that stores data. In
// /proc and /sys, it matters which process opens a file.
func isOrdinaryFile(descriptor int) bool {
	var file unix.Stat_t
	var disk unix.Statfs_t
	return unix.Fstat(descriptor, &file) == nil && file.Mode&unix.S_IFMT == unix.S_IFREG &&
		unix.Fstatfs(descriptor, &disk) == nil && disk.Blocks > 0
}
