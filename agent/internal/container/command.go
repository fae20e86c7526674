package container

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"
	"time"

	"dekuper.io/agent/internal/strict"
	"dekuper.io/agent/internal/unsaved"
	"dekuper.io/agent/internal/userland"
)

const (
	// Interval between checks whether a process group has ended.
	groupCheck = 20 * time.Millisecond

	// A process that hangs in a driver ignores even SIGKILL. The agent stops waiting for it after this time.
	killPatience = 5 * time.Second

	// The kubelet signals both containers. The helper gets this long to note the task's open files, and to end the command itself.
	helperFirst = 2 * time.Second
)

// Exit codes after a signal, as in a shell.
const (
	exitKilled     = 128 + int(syscall.SIGKILL)
	exitTerminated = 128 + int(syscall.SIGTERM)
)

// runTask runs the task's own command. Programs that it leaves in the background can still write to the log.
func (f *first) runTask(order Order, told <-chan struct{}) (exitCode int) {
	f.writtenBefore.Store(unsaved.WrittenBytes())
	exitCode = f.checkingTorch(f.reportingExits(order), func(order Order) int {
		return f.run(order, [3]*os.File{nil, f.log, f.log}, told) // nil: /dev/null.
	})
	select {
	case <-told:
		killEverything() // This includes processes that have left the process group, such as torchrun's workers.
	default:
	}
	return exitCode
}

// run runs a command to its end, and returns its exit code. A command that was told to stop has ended when
// its whole process group has, because other processes may still be writing a checkpoint.
func (f *first) run(order Order, standard [3]*os.File, told <-chan struct{}) (exitCode int) {
	process, ended, err := f.start(order, standard)
	if err != nil {
		return userland.NotStarted
	}
	signals := newEnding(process, order, f.log, &f.pauses)
	if order.IsTask {
		f.taskEnding.Store(signals)
	}
	select {
	case status := <-ended:
		if wasWarned, _ := signals.history(); wasWarned {
			signals.end() // The shell may have left programs behind that are still saving.
			killEverything()
		}
		return signals.exitCodeOf(status)
	case <-told:
	case <-f.ends:
		if order.IsTask {
			select {
			case <-told:
			case <-time.After(helperFirst):
			}
		}
	}
	signals.end()
	syscall.Kill(-process, syscall.SIGKILL)
	select {
	case status := <-ended:
		return signals.exitCodeOf(status)
	case <-time.After(killPatience):
		return exitKilled
	}
}

// start starts a process with its own process group and session. It closes the files, except for the log and an unframed
// command's socket: the helper must not see its end before `run` has returned, or it would stop what the command has left running.
func (f *first) start(order Order, standard [3]*os.File) (process int, ended <-chan syscall.WaitStatus, err error) {
	defer func() {
		for _, file := range standard {
			if file != f.log && !order.IsUnframed {
				file.Close()
			}
		}
	}()
	if isUnconfined() {
		order = relocated(order, f.root)
	}
	if order.IsStrict {
		order = withStrictScripts(order, strict.Shell{Agent: f.root.Agent(), Temporary: f.root.Temporary()})
	}
	words := append([]string{"-root", string(f.root), "limit", strconv.Itoa(order.Processes)}, order.Command...)
	command := exec.Command("/proc/self/exe", words...)
	if command.Stdout = standard[1]; standard[0] != nil {
		command.Stdin = standard[0]
	}
	if standard[2] != nil {
		command.Stderr = standard[2]
	}
	command.Env = os.Environ()
	for name, value := range withProcessesJoinedOnCPU(order.Env, string(f.root)) {
		command.Env = append(command.Env, name+"="+value)
	}
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: order.Terminal != nil}
	begin := command.Start
	if order.Redirect {
		redirected, err := f.redirect()
		if err != nil {
			fmt.Fprintf(standard[2], "dekuper: this worker cannot reach those of other providers: %v\n", err)
			return 0, nil, err
		}
		begin = func() error { return redirected.Start(command) }
	} else if direct, err := f.direct(); err == nil && hasOwnProc() {
		begin = func() error { return direct.Start(command) }
	}
	f.lock.Lock() // Locked, because the process could be reaped before it is registered.
	defer f.lock.Unlock()
	if err := begin(); err != nil {
		fmt.Fprintf(standard[2], "dekuper: cannot start a process: %v\n", err)
		return 0, nil, err
	}
	process = command.Process.Pid
	command.Process.Release() // `reap` waits for it.
	status := make(chan syscall.WaitStatus, 1)
	f.running[process] = status
	return process, status, nil
}

func withStrictScripts(order Order, shell strict.Shell) Order {
	start := 0
	if setup := order.Env[userland.SetupScript]; setup != "" {
		order.Env = maps.Clone(order.Env)
		order.Env[userland.SetupScript] = shell.Script(setup)
		start = slices.Index(order.Command, "setup") + 1 // The command follows `agent setup`.
	}
	order.Command = slices.Concat(order.Command[:start], shell.Command(order.Command[start:]))
	return order
}

// killEverything kills all other processes of the container with one system call, so that a fork bomb cannot
// escape. It waits until they are gone.
func killEverything() {
	if os.Getpid() != 1 {
		killDescendants()
		return
	}
	for patience := time.Now().Add(killPatience); time.Now().Before(patience); time.Sleep(2 * time.Millisecond) {
		if syscall.Kill(-1, syscall.SIGKILL) == syscall.ESRCH {
			return
		}
	}
}

func exitCodeOf(status syscall.WaitStatus) int {
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}
