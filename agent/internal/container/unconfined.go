package container

import (
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/unconfined"
)

const setChildSubreaper = 36 // PR_SET_CHILD_SUBREAPER, which package syscall lacks on amd64.

// isUnconfined reports whether this container is a plain process among the user's others.
func isUnconfined() bool { return os.Getenv(unconfined.RootVariable) != "" }

func relocated(order Order, root paths.Root) Order {
	order.Command, order.Env = unconfined.CurrentPod(root).Relocate(order.Command, order.Env)
	order.Processes = 0 // The limit would count all of the user's processes.
	return order
}

// adoptOrphans keeps a process among our descendants after its parent has ended, even if it has a session of its own.
func adoptOrphans() error {
	if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, setChildSubreaper, 1, 0); errno != 0 {
		return fmt.Errorf("cannot adopt the task's orphans: %w", errno)
	}
	return nil
}

// descendants returns the processes below this one.
func descendants() []process {
	children := map[int][]process{}
	for _, proc := range listProcesses() {
		children[proc.parentPID] = append(children[proc.parentPID], proc)
	}
	found := children[os.Getpid()]
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i].pid]...)
		delete(children, found[i].pid)
	}
	return found
}

// killDescendants kills the processes below this one, and no others. It waits until they are gone.
func killDescendants() {
	for deadline := time.Now().Add(killPatience); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		found := descendants()
		for _, proc := range found {
			_ = syscall.Kill(proc.pid, syscall.SIGKILL)
		}
		if !slices.ContainsFunc(found, func(proc process) bool { return !proc.isZombie }) {
			return
		}
	}
}
