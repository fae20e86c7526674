// Package userland lets ordinary programs run in a task's container as on a machine of their own: as a root that can install
// packages, with a home, and after the task's setup.
package userland

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
)

// Exit codes of a command that did not start, as in a shell.
const (
	NotStarted = 126 // It exists but cannot be started.
	NotFound   = 127
)

const limitProcesses = 6 // RLIMIT_NPROC, which package syscall lacks.

// Start limits the number of the user's processes, and then becomes the command. It returns only after a failure. "0" sets no
// limit. The limit leaves room for the agent's processes during a fork bomb.
func Start(processes string, command []string) (exitCode int, err error) {
	if most, _ := strconv.ParseUint(processes, 10, 64); most > 0 {
		syscall.Setrlimit(limitProcesses, &syscall.Rlimit{Cur: most, Max: most})
	}
	yieldToAgent()
	program, err := exec.LookPath(command[0])
	if err == nil {
		offerPython()
		allowLockedMemory()
		pretendToOwn()
		err = syscall.Exec(program, command, os.Environ())
	}
	exitCode = NotStarted
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
		exitCode = NotFound
	}
	return exitCode, fmt.Errorf("cannot start the command: %w", err)
}

// StartShell becomes the image's own shell.
func StartShell() (exitCode int, err error) {
	for _, name := range []string{"bash", "sh"} {
		if _, err := exec.LookPath(name); err == nil {
			return Start("0", []string{name})
		}
	}
	return NotFound, errors.New("this image has no shell. Name a program that it has: dekuper shell RUN -- PROGRAM")
}
