package intercept

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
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
		return Rule{number, mayFailOnLease(flagsAt), func(call *Call) {
			folder, flags := unix.AT_FDCWD, int(int32(call.Arguments[flagsAt]))
			if number == unix.SYS_OPENAT {
				folder = int(int32(call.Arguments[0]))
			}
			call.open(folder, call.Arguments[flagsAt-1], flags, hasSandbox.Load())
		}}
	}
	rules := []Rule{
		ruleFor(unix.SYS_OPENAT, 2),
		// The flags of openat2 are in the caller's memory, which a filter cannot read.
		{Number: unix.SYS_OPENAT2, Handle: func(call *Call) {
			var how unix.OpenHow
			_, err := binary.Decode(call.read(call.Arguments[2], unix.SizeofOpenHow), binary.NativeEndian, &how)
			isUnmet := func(c Condition) bool { return (uint32(how.Flags)&c.Mask != 0) != c.IsSet }
			if err == nil && !slices.ContainsFunc(mayFailOnLease(0), isUnmet) {
				call.open(int(int32(call.Arguments[0])), call.Arguments[1], int(how.Flags), hasSandbox.Load() || how.Resolve != 0)
			}
		}},
		{Number: unix.SYS_LANDLOCK_RESTRICT_SELF, Handle: func(*Call) { hasSandbox.Store(true) }},
	}
	if runtime.GOARCH == "amd64" {
		rules = append(rules, ruleFor(openOnAMD64, 1))
	}
	return rules
}

// mayFailOnLease returns the conditions on the flags of an open that a lease would make fail.
func mayFailOnLease(flagsAt uint32) []Condition {
	return []Condition{
		{flagsAt, unix.O_NONBLOCK, true},
		{flagsAt, unix.O_ACCMODE, true},
		{flagsAt, unix.O_EXCL | unix.O_DIRECTORY | unix.O_PATH, false},
	}
}

// open handles an open of the path at an address in the caller's memory. isRestricted is true if the kernel
// may refuse the caller what it allows the agent. After any error, the kernel executes the call and finds the
// right result itself.
func (c *Call) open(folder int, address uint64, flags int, isRestricted bool) {
	name, _, isTerminated := strings.Cut(string(c.read(address, unix.PathMax)), "\x00")
	if !isTerminated {
		return
	}
	target, err := c.resolve(folder, name, flags)
	if err != nil {
		// The caller may have another /proc than the agent, so it must not be given the file that is found here.
		isRestricted = true
		if target, err = c.resolveThroughProc(name, flags); err != nil {
			return
		}
	}
	defer unix.Close(target)
	if isOrdinaryFile(target) && c.IsWaiting() {
		c.openBlocking(target, flags, isRestricted || !c.hasAgentsUser())
	}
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

// read returns bytes of the caller's memory. It returns fewer if the mapping ends or cannot be read.
func (c *Call) read(address uint64, length int) []byte {
	memory, err := c.OpenMemory()
	if err != nil {
		return nil
	}
	defer memory.Close()
	buffer := make([]byte, length)
	length, _ = memory.ReadAt(buffer, int64(address))
	return buffer[:length]
}

// resolveThroughProc is like resolve for a path such as /proc/self/fd/3, whose link resolve does not follow.
func (c *Call) resolveThroughProc(name string, flags int) (int, error) {
	for prefix, own := range map[string]string{"/proc/self/": "", "/proc/thread-self/": "", "/dev/fd/": "fd/"} {
		if rest, hasPrefix := strings.CutPrefix(name, prefix); hasPrefix {
			name = c.procPath(own + rest)
		}
	}
	if !strings.HasPrefix(name, "/proc/") {
		return 0, unix.ENOENT
	}
	return unix.Open(name, unix.O_PATH|unix.O_CLOEXEC|flags&unix.O_NOFOLLOW, 0)
}

// resolve returns an O_PATH descriptor for a path of the caller. A relative path starts at the caller's
// descriptor folder.
func (c *Call) resolve(folder int, name string, flags int) (int, error) {
	// Links such as /dev/stdout are not followed, because they would lead to the agent's own descriptors.
	how := unix.OpenHow{
		Flags:   uint64(unix.O_PATH | unix.O_CLOEXEC | flags&unix.O_NOFOLLOW),
		Resolve: unix.RESOLVE_NO_MAGICLINKS,
	}
	start := fmt.Sprint("fd/", folder)
	if strings.HasPrefix(name, "/") {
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
		if target, err := unix.Openat2(base, name, &how); !errors.Is(err, unix.EAGAIN) || !c.IsWaiting() {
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
