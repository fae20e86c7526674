package container

import (
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// blockedNotice is the line for the log when a blockedWatch ends processes.
const blockedNotice = "dekuper: a worker failed; no reaction to SIGINT, so sending SIGTERM\n"

// blockedWatch finds the processes that cannot act on SIGINT. Python handles a signal only between two native calls,
// and a collective operation with a lost worker returns after ten minutes or more. CPU time tells nothing, because
// Gloo sleeps while it waits, and CUDA spins.
type blockedWatch struct {
	// all has the command's processes. pageFaults is their total, which has been the same since activeAt.
	all        []*observed
	pageFaults int64
	activeAt   time.Time
	// callsAtSignal has the result of countCalls for each process that SIGINT is meant for.
	callsAtSignal map[int]string
}

// newBlockedWatch must be called before the plan's signals are sent.
func newBlockedWatch(plan []delivery, all []*observed) *blockedWatch {
	w := &blockedWatch{all: all, activeAt: time.Now(), callsAtSignal: map[int]string{}}
	for _, next := range plan {
		if next.signal != syscall.SIGINT || len(next.after) > 0 || next.to.isShell() {
			continue
		}
		targets := workersOf(next.to, all)
		if len(targets) == 0 {
			targets = []*observed{next.to}
		}
		for _, p := range targets {
			if calls := countCalls(p.pid); calls != "" {
				w.callsAtSignal[p.pid] = calls
			}
		}
	}
	return w
}

// takeBlocked returns the processes whose main thread has neither read nor written since the signal, each only once.
// It returns none until the whole command has saved nothing and touched no new memory for quietPeriod, because a
// save may begin with a long and silent copy from the GPU.
func (w *blockedWatch) takeBlocked(savedAt time.Time, quietPeriod time.Duration) (blocked []int) {
	if len(w.callsAtSignal) == 0 {
		return nil
	}
	if faults := sumPageFaults(w.all); faults != w.pageFaults {
		w.pageFaults, w.activeAt = faults, time.Now()
	}
	if min(time.Since(w.activeAt), time.Since(savedAt)) < quietPeriod {
		return nil
	}
	for pid, calls := range w.callsAtSignal {
		if isRunning(pid) && countCalls(pid) == calls {
			blocked = append(blocked, pid)
		}
	}
	clear(w.callsAtSignal)
	return blocked
}

// countCalls returns the kernel's lines on the reads and writes of a process's main thread, or "" if it has none.
func countCalls(pid int) string {
	id := strconv.Itoa(pid)
	lines := strings.Split(readHead("/proc/"+id+"/task/"+id+"/io"), "\n")
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return !strings.HasPrefix(line, "sysc") }), "\n")
}

// sumPageFaults adds up the minor and major faults of the processes and of their exited children.
func sumPageFaults(all []*observed) (sum int64) {
	for _, p := range all {
		if fields := readStat(p.path("stat")); len(fields) > 10 {
			for _, field := range fields[7:11] {
				count, _ := strconv.ParseInt(field, 10, 64)
				sum += count
			}
		}
	}
	return sum
}
