package redirect

import (
	"runtime"
	"syscall"
	"unsafe"
)

// From linux/seccomp.h and linux/prctl.h, which package syscall leaves out.
const (
	setNoNewPrivs = 38
	modeFilter    = 1

	newListener  = 1 << 3
	waitKillable = 1 << 5 // From Linux 5.19 on, only a deadly signal interrupts a call that is being decided.

	returnNotify = 0x7fc00000
	returnAllow  = 0x7fff0000

	loadWord        = syscall.BPF_LD | syscall.BPF_W | syscall.BPF_ABS
	jumpIfEqual     = syscall.BPF_JMP | syscall.BPF_JEQ | syscall.BPF_K
	returnImmediate = syscall.BPF_RET | syscall.BPF_K
)

// The number of the system call `seccomp`, which package syscall leaves out.
var seccomp = map[string]uintptr{"amd64": 317, "arm64": 277}[runtime.GOARCH]

// watchConnects makes the kernel report each `connect` of this thread and of the processes that it starts.
// It returns the file from which `decide` reads them.
func watchConnects() (listener uintptr, err error) {
	filter := []syscall.SockFilter{
		{Code: loadWord, K: 0}, // The number of the system call.
		{Code: jumpIfEqual, K: syscall.SYS_CONNECT, Jf: 1},
		{Code: returnImmediate, K: returnNotify},
		{Code: returnImmediate, K: returnAllow},
	}
	program := syscall.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, number := syscall.RawSyscall6(syscall.SYS_PRCTL, setNoNewPrivs, 1, 0, 0, 0, 0); number != 0 {
		return 0, number
	}
	for _, flags := range []uintptr{newListener | waitKillable, newListener} {
		file, _, number := syscall.RawSyscall(seccomp, modeFilter, flags, uintptr(unsafe.Pointer(&program)))
		if number == 0 {
			return file, nil
		}
		err = number
	}
	return 0, err
}
