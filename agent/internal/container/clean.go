package container

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"dekuper.io/agent/internal/cleanup"
	"dekuper.io/agent/internal/paths"
)

// Clean ends all processes of the container, and deletes the files that they have written outside the task's own
// folders, its volumes and its caches. It returns cleanup.Spoiled if that does not undo everything.
func (c *Container) Clean() error {
	var spoiled cleanup.Spoiled
	if err := c.query(queryClean, diskQueryTimeout, &spoiled); err != nil || spoiled == "" {
		return err
	}
	return spoiled
}

func baselineOf(root paths.Root) *cleanup.Baseline {
	below := func(name string) string { return filepath.Join(string(root), name) }
	scratch := []string{root.Temporary(), root.SharedMemory(), below("var/tmp"), below("dev/mqueue")}
	if home := privateLayoutOf(root).Home; home != "" {
		scratch = append(scratch, home)
	}
	skipped := append(root.Saved(), below("proc"), below("sys"), below("dev"), below("dekuper"), below("etc/hosts"))
	return cleanup.NewBaseline(string(root), scratch, skipped)
}

// clean returns what has spoiled the container, or "".
func (f *first) clean() (spoiled cleanup.Spoiled) {
	killEverything()
	if !isUnconfined() && hasSystemVObjects() {
		return "its System V IPC objects"
	}
	errors.As(f.baseline.Restore(), &spoiled)
	return spoiled
}

// hasSystemVObjects tells whether shared memory, semaphores or message queues have outlived their processes.
func hasSystemVObjects() bool {
	for _, kind := range []string{"shm", "sem", "msg"} {
		if table, _ := os.ReadFile("/proc/sysvipc/" + kind); strings.Count(string(table), "\n") > 1 {
			return true
		}
	}
	return false
}
