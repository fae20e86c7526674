// Package intercept lets the agent handle selected system calls of the task's processes, without privileges
// and without changing the programs. It uses seccomp user notifications (seccomp_unotify(2)).
package intercept

import (
	"fmt"
	"os/exec"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Rule selects calls of one system call, and handles them.
type Rule struct {
	Number uint32
	// Conditions must all hold. The kernel checks them, so other calls never reach the agent.
	Conditions []Condition
	// Handle may take its time, and is called by many goroutines at once. Unless it sets a result, the kernel
	// then executes the call as usual.
	Handle func(*Call)
}

// Condition tests whether any of the bits in Mask are set in one of a call's arguments.
type Condition struct {
	Argument, Mask uint32
	IsSet          bool
}

// Starter starts processes to which a set of rules applies. Their children inherit the rules.
type Starter struct {
	commands chan *exec.Cmd
	results  chan error
}

// New returns a Starter. It fails before Linux 5.5, and in some sandboxes. A process can have only one
// listener for notifications, so all rules must be passed together.
func New(rules ...Rule) (*Starter, error) {
	s := &Starter{make(chan *exec.Cmd), make(chan error)}
	go func() {
		// A filter belongs to a thread and its children, so this thread starts all the processes.
		runtime.LockOSThread()
		listener, err := install(compile(rules))
		if s.results <- err; err != nil {
			return
		}
		go serve(listener, rules)
		for command := range s.commands {
			s.results <- command.Start()
		}
	}()
	if err := <-s.results; err != nil {
		return nil, fmt.Errorf("the kernel does not report system calls: %w", err)
	}
	return s, nil
}

// Start is like command.Start.
func (s *Starter) Start(command *exec.Cmd) error {
	s.commands <- command
	return <-s.results
}

// compile translates rules into a BPF program.
func compile(rules []Rule) (program []unix.SockFilter) {
	// These are offsets in the kernel's `struct seccomp_data`.
	const numberAt, architectureAt, argumentsAt = 0, 4, 16
	architecture := uint32(unix.AUDIT_ARCH_X86_64)
	if runtime.GOARCH == "arm64" {
		architecture = unix.AUDIT_ARCH_AARCH64
	}
	for _, rule := range rules {
		remainingTests := 2 + len(rule.Conditions)
		// require emits two instructions, which jump to the next rule unless the test has the wanted outcome.
		require := func(offset uint32, test uint16, operand uint32, wanted bool) {
			remainingTests--
			jump := unix.SockFilter{Code: unix.BPF_JMP | test, K: operand, Jf: uint8(2*remainingTests + 1)}
			if !wanted {
				jump.Jt, jump.Jf = jump.Jf, 0
			}
			program = append(program, unix.SockFilter{Code: unix.BPF_LD | unix.BPF_ABS, K: offset}, jump)
		}
		require(numberAt, unix.BPF_JEQ, rule.Number, true)
		require(architectureAt, unix.BPF_JEQ, architecture, true)
		for _, condition := range rule.Conditions {
			require(argumentsAt+8*condition.Argument, unix.BPF_JSET, condition.Mask, condition.IsSet)
		}
		program = append(program, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	return append(program, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
}

// install applies a filter to the current thread, and returns the descriptor that receives its notifications.
func install(filter []unix.SockFilter) (listener uintptr, err error) {
	// Linux 5.0 to 5.4 accept the filter, but cannot resume a call.
	var system unix.Utsname
	var major, minor int
	_ = unix.Uname(&system)
	_, _ = fmt.Sscanf(string(system.Release[:]), "%d.%d", &major, &minor)
	if major == 5 && minor < 5 {
		return 0, unix.ENOSYS
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// From Linux 5.19 on, the first flag keeps signals from interrupting a call that is being handled.
	for _, flag := range []uintptr{unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, 0} {
		flags := flag | unix.SECCOMP_FILTER_FLAG_NEW_LISTENER
		listener, _, errno := unix.RawSyscall(
			unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)),
		)
		if errno == 0 {
			return listener, nil
		}
		err = errno
	}
	return 0, err
}
