package container

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// stopTimeout limits the wait for processes to stop. A process that has not stopped by then is blocked in the
// kernel, and stops as soon as its system call returns.
const stopTimeout = 2 * time.Second

// Pause stops the task's processes until resume is called. Pauses may overlap.
func (c *Container) Pause() (resume func(), err error) {
	if !isClosed(c.Ready) {
		return nil, ErrGone
	}
	command, err := c.Start(Order{Question: queryPause})
	if err != nil {
		return nil, err
	}
	_ = command.SetDeadline(time.Now().Add(queryTimeout))
	if err := json.NewDecoder(command).Decode(&struct{}{}); err != nil {
		command.Close()
		return nil, err
	}
	return func() { command.Close() }, nil
}

// pauses tracks the processes that the agent has stopped.
type pauses struct {
	sync.Mutex
	count   int
	stopped []int
	total   int64
}

// generation returns how many pauses there have been, or -1 during one.
func (p *pauses) generation() int64 {
	p.Lock()
	defer p.Unlock()
	if p.count > 0 {
		return -1
	}
	return p.total
}

// serve keeps the task's processes stopped until the helper container closes the query's pipe.
//
// Parents stop before their children and continue after them. A shell therefore never sees a stopped child,
// which it would move to the background.
func (p *pauses) serve(c command) {
	if !hasOwnProc() {
		return
	}
	p.Lock()
	p.count++
	p.total++
	p.stopAll()
	p.Unlock()
	fmt.Fprintln(c.streams, "{}")
	_, _ = io.Copy(io.Discard, c.orders)
	p.Lock()
	defer p.Unlock()
	if p.count--; p.count == 0 {
		for _, pid := range slices.Backward(p.stopped) {
			_ = syscall.Kill(pid, syscall.SIGCONT)
		}
		p.stopped = nil
	}
}

// stopAll stops processes until no new ones appear. It skips those that are already stopped, so that a job
// that the user has suspended stays suspended.
func (p *pauses) stopAll() {
	deadline := time.Now().Add(stopTimeout)
	seen := map[int]bool{}
	for count := -1; count != len(seen); {
		count = len(seen)
		for _, proc := range descendants() {
			if !seen[proc.pid] && !hasStopped(proc.pid) && syscall.Kill(proc.pid, syscall.SIGSTOP) == nil {
				p.stopped = append(p.stopped, proc.pid)
				for !hasStopped(proc.pid) && time.Now().Before(deadline) {
					time.Sleep(100 * time.Microsecond)
				}
			}
			seen[proc.pid] = true
		}
		if time.Since(deadline) > stopTimeout {
			return
		}
	}
}

// hasStopped reports whether every thread of a process is stopped or dead.
func hasStopped(pid int) bool {
	folder := fmt.Sprintf("/proc/%d/task/", pid)
	threads, _ := os.ReadDir(folder)
	return !slices.ContainsFunc(threads, func(thread os.DirEntry) bool {
		fields := readStat(folder + thread.Name() + "/stat")
		return len(fields) > 0 && !strings.Contains("TtZX", fields[0])
	})
}

// hasOwnProc reports whether /proc shows the PIDs of this process's own namespace.
func hasOwnProc() bool {
	pid, _ := os.Readlink("/proc/self")
	return pid == strconv.Itoa(os.Getpid())
}
