package userland

import (
	"os"
	"runtime"
	"syscall"
	"unsafe"
)

// From linux/seccomp.h, linux/audit.h and linux/prctl.h, which package syscall leaves out.
const (
	modeFilter      = 2
	returnAllow     = 0x7fff0000
	returnSuccess   = 0x00050000 // The call returns error number 0: it does nothing and succeeds.
	offsetCall      = 0
	offsetMachine   = 4
	setNoNewPrivs   = 38
	machineAMD64    = 0xc000003e
	machineARM64    = 0xc00000b7
	loadWord        = syscall.BPF_LD | syscall.BPF_W | syscall.BPF_ABS
	jumpIfEqual     = syscall.BPF_JMP | syscall.BPF_JEQ | syscall.BPF_K
	returnImmediate = syscall.BPF_RET | syscall.BPF_K
)

// pretendToOwn makes system calls that change the owner of files or processes succeed without doing anything.
// Root in a pod has no capabilities, so these calls would fail, and with them tar, dpkg and many installers.
// Charliecloud does the same ("zero-consistency root emulation").
// It applies to this thread and the program that it executes. For users other than root it does nothing.
func pretendToOwn() {
	if os.Getuid() != 0 || mayChangeOwner() {
		return
	}
	machine := uint32(machineAMD64)
	if runtime.GOARCH == "arm64" {
		machine = machineARM64
	}
	count := uint8(len(ownerCalls))
	filter := []syscall.SockFilter{
		{Code: loadWord, K: offsetMachine},
		{Code: jumpIfEqual, K: machine, Jf: count + 1},
		{Code: loadWord, K: offsetCall},
	}
	for number, call := range ownerCalls {
		filter = append(filter, syscall.SockFilter{Code: jumpIfEqual, K: call, Jt: count - uint8(number)})
	}
	filter = append(filter,
		syscall.SockFilter{Code: returnImmediate, K: returnAllow},
		syscall.SockFilter{Code: returnImmediate, K: returnSuccess})
	program := syscall.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread()
	syscall.RawSyscall6(syscall.SYS_PRCTL, setNoNewPrivs, 1, 0, 0, 0, 0)
	syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_SECCOMP, modeFilter, uintptr(unsafe.Pointer(&program)))
	runtime.KeepAlive(filter)
}

// mayChangeOwner says whether this process has the capability CAP_CHOWN, number 0.
func mayChangeOwner() bool {
	header := struct {
		version uint32
		pid     int32
	}{version: 0x20080522}
	var sets [2]struct{ effective, permitted, inheritable uint32 }
	syscall.RawSyscall(syscall.SYS_CAPGET, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&sets)), 0)
	return sets[0].effective&1 != 0
}
