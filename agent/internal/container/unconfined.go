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

// setChildSubreaper is PR_SET_CHILD_SUBREAPER, which package syscall does not define on amd64.
const setChildSubreaper = 36

// isUnconfined reports whether the agent runs as a plain process on the user's machine instead of in a
// container.
func isUnconfined() bool { return os.Getenv(unconfined.RootVariable) != "" }

// relocated rewrites a command's paths and addresses for a pod that runs without a container.
func relocated(order Order, root paths.Root) Order {
	order.Command, order.Env = unconfined.CurrentPod(root).Relocate(order.Command, order.Env)
	// Without a container, the process limit would count all of the user's processes, so it is turned off.
	order.Processes = 0
	return order
}

// adoptOrphans makes this process a subreaper, so that orphaned processes of the task remain its descendants.
func adoptOrphans() error {
	if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, setChildSubreaper, 1, 0); errno != 0 {
		return fmt.Errorf("cannot adopt the task's orphans: %w", errno)
	}
	return nil
}

// descendants returns the children of this process, their children, and so on.
func descendants() []process { return descendantsOf(os.Getpid()) }

func descendantsOf(pid int) []process {
	children := map[int][]process{}
	for _, proc := range listProcesses() {
		children[proc.parentPID] = append(children[proc.parentPID], proc)
	}
	found := children[pid]
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i].pid]...)
		delete(children, found[i].pid)
	}
	return found
}

// killDescendants kills all descendants of this process, and waits until they have exited.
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
