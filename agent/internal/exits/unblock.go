package exits

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dekuper.io/agent/internal/hang"
)

const (
	// Each interruption gets past one thread, child or exit handler.
	maxInterruptions = 5
	// quietPeriod is for how long a process must do nothing after an interruption before it gets the next.
	quietPeriod = 2 * time.Second

	stopsWithin      = 5 * time.Second
	stopPollInterval = 10 * time.Millisecond
)

// Unblock ends a process whose exit is blocked, with the exit code of its main script, so that its launcher or shell
// script goes on as it would have. tree returns the process and its descendants.
//
// Python is interrupted first, because it then runs its other exit handlers and flushes its files. If one of those
// computes or transfers, the process is left alone again. A wait in native code ignores that, and is ended by force.
func Unblock(p Exiting, tree func() []int) {
	var handles []*os.Process // Unlike an id, a handle cannot come to mean another process.
	for _, pid := range tree() {
		if handle, err := os.FindProcess(pid); err == nil {
			handles = append(handles, handle)
			defer handle.Release()
		}
	}
	if len(handles) == 0 {
		return
	}
	isAlive := func() bool { return handles[0].Signal(unix.Signal(0)) == nil }
	for count := 0; count < maxInterruptions && isAlive(); count++ {
		_ = unix.Tgkill(p.PID, p.PID, unix.SIGWINCH)
		for periods := 0; hang.IsLoaded(tree, quietPeriod) && isAlive(); periods++ {
			if time.Duration(periods)*quietPeriod > time.Minute {
				return
			}
		}
	}
	if isAlive() && forceExit(p.PID, p.ExitCode) != nil {
		_ = handles[0].Kill()
	}
	// Its children would hold a pipe to `tee` open.
	for _, child := range handles[1:] {
		_ = child.Kill()
	}
}

// forceExit makes a process's main thread call exit_group(2), as a debugger would. No signal can choose an exit code.
func forceExit(pid, exitCode int) error {
	address, err := findSystemCall(pid)
	if err != nil {
		return err
	}
	runtime.LockOSThread() // The tracer is a thread.
	defer runtime.UnlockOSThread()
	if err := errors.Join(unix.PtraceSeize(pid), unix.PtraceInterrupt(pid)); err != nil {
		return err
	}
	// The container's reaper takes all results of wait4(2), so the stop shows only in that the registers can be read.
	var registers unix.PtraceRegs
	for deadline := time.Now().Add(stopsWithin); unix.PtraceGetRegs(pid, &registers) != nil; time.Sleep(stopPollInterval) {
		if time.Now().After(deadline) {
			return os.ErrDeadlineExceeded
		}
	}
	registers.SetPC(address)
	prepareExit(&registers, exitCode)
	return errors.Join(unix.PtraceSetRegs(pid, &registers), unix.PtraceDetach(pid))
}

// findSystemCall returns the address of a system call instruction in the kernel's own page of a process.
func findSystemCall(pid int) (address uint64, err error) {
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return 0, err
	}
	var start, end uint64
	for line := range strings.Lines(string(maps)) {
		if strings.HasSuffix(line, "[vdso]\n") {
			_, _ = fmt.Sscanf(line, "%x-%x", &start, &end)
		}
	}
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return 0, err
	}
	defer memory.Close()
	code := make([]byte, end-start)
	if _, err := memory.ReadAt(code, int64(start)); err != nil {
		return 0, err
	}
	for at := 0; at < len(code); at += instructionAlignment {
		if bytes.HasPrefix(code[at:], []byte(systemCallInstruction)) {
			return start + uint64(at), nil
		}
	}
	return 0, errors.New("the process has no vDSO")
}
