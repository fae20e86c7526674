package container

import (
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"dekuper.io/agent/internal/incidents"
)

// Leftovers names the processes that have outlived the command that started them.
func (c *Container) Leftovers() (commands []string) {
	_ = c.query(queryLeftovers, queryTimeout, &commands) // A container that has ended has none.
	return commands
}

// RedirectedErrors returns the shell errors that the task has written into files since the given time.
func (c *Container) RedirectedErrors(since time.Time) (lines []string) {
	_ = c.roundTrip(Order{Question: queryRedirectedErrors, Since: since}, queryTimeout, &lines)
	return lines
}

// SettleOutput returns once the log has everything that the task has written so far.
func (c *Container) SettleOutput() { c.output.Settle() }

// findLeftovers skips the commands that somebody still waits for, such as a user's shell, and their descendants.
func (f *first) findLeftovers() (commands []string) {
	f.lock.Lock()
	all, awaited := descendants(), maps.Clone(f.running)
	f.lock.Unlock()
	for _, proc := range all {
		if awaited[proc.pid] == nil {
			awaited[proc.pid] = awaited[proc.parentPID] // Parents come first in the list.
		}
		if awaited[proc.pid] != nil || proc.isZombie {
			continue
		}
		folder := "/proc/" + strconv.Itoa(proc.pid)
		cmdline, _ := os.ReadFile(folder + "/cmdline")
		if len(cmdline) == 0 { // It is in the middle of exec.
			name, err := os.ReadFile(folder + "/comm")
			if err != nil {
				continue
			}
			cmdline = []byte(strings.TrimSpace(string(name)))
		}
		commands = append(commands, nameCommand(proc.pid, strings.Split(string(cmdline), "\x00")))
	}
	return commands
}

// nameCommand returns a process's program and its script, without other arguments.
func nameCommand(pid int, words []string) string {
	return incidents.NameCommand(words, func(path string) bool {
		if !filepath.IsAbs(path) {
			path = "/proc/" + strconv.Itoa(pid) + "/cwd/" + path
		}
		info, err := os.Stat(path)
		return err == nil && info.Mode().IsRegular()
	})
}

// Descendants returns the PIDs of a process's children, their children, and so on.
func Descendants(pid int) (pids []int) {
	for _, proc := range descendantsOf(pid) {
		pids = append(pids, proc.pid)
	}
	return pids
}
