package container

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// Before 2.12, torchrun kills its workers this long after its own SIGTERM, whatever the task's grace period is.
	torchrunKillDelay = 30 * time.Second
	// Bytes that a program must send for that to count as saving. A log has fewer.
	minProgressBytes = 1 << 20
	// stalledAfter is how long a command that was told to end may write nothing, however long its grace period is.
	saveStallTimeout = 2 * time.Minute
)

var launcherPattern = regexp.MustCompile(`(^|[/\x00])(torchrun|torch\.distributed\.(run|launch)|accelerate\x00launch)\x00`)

// end sends SIGTERM to a process group, and returns when that has ended, its grace period is over, or it has stopped saving.
func end(group int, grace time.Duration) {
	deadline, saving := time.Now().Add(grace), stallDetector{readCounters: func() writeCounters { return sumWriteCounters(descendants()) }}
	shouldWait := func() bool { return time.Now().Before(deadline) && !saving.hasStalled() }
	if grace > torchrunKillDelay {
		workers := torchrunWorkers(listProcesses(), group)
		for _, worker := range workers {
			syscall.Kill(-worker, syscall.SIGTERM)
		}
		for slices.ContainsFunc(workers, isRunning) && shouldWait() {
			time.Sleep(groupCheck)
		}
	}
	syscall.Kill(-group, syscall.SIGTERM)
	for syscall.Kill(-group, 0) == nil && shouldWait() {
		time.Sleep(groupCheck)
	}
}

// process is a line of /proc/*/stat.
type process struct {
	pid, parentPID, groupID int
	isZombie          bool
}

func readProcess(pid int) (found process, exists bool) {
	text, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if len(fields) < 3 {
		return found, false
	}
	parent, _ := strconv.Atoi(fields[1])
	group, _ := strconv.Atoi(fields[2])
	return process{pid, parent, group, fields[0] == "Z"}, true
}

func isRunning(pid int) bool {
	found, exists := readProcess(pid)
	return exists && !found.isZombie
}

func listProcesses() (all []process) {
	folders, _ := filepath.Glob("/proc/[0-9]*")
	for _, folder := range folders {
		pid, _ := strconv.Atoi(filepath.Base(folder))
		if found, exists := readProcess(pid); exists {
			all = append(all, found)
		}
	}
	return all
}

// workersOf returns the processes that a torchrun of the group has started. Each leads a group of its own.
func torchrunWorkers(all []process, group int) (workers []int) {
	for _, parent := range all {
		cmdline, _ := os.ReadFile("/proc/" + strconv.Itoa(parent.pid) + "/cmdline")
		if parent.groupID != group || !launcherPattern.Match(cmdline) {
			continue
		}
		for _, child := range all {
			if child.parentPID == parent.pid && child.groupID == child.pid {
				workers = append(workers, child.pid)
			}
		}
	}
	return workers
}

// counts are the bytes that have gone to disks, and to anywhere.
type writeCounters struct {
	diskBytes, totalBytes int64
	isKnown      bool
}

// progress follows what the container's processes write.
type stallDetector struct {
	readCounters           func() writeCounters
	checkedAt, progressedAt time.Time
	lastCounters              writeCounters // At `movedAt`.
}

func (d *stallDetector) hasStalled() bool {
	if time.Since(d.checkedAt) > saveStallTimeout/100 {
		d.checkedAt = time.Now()
		now := d.readCounters()
		if d.progressedAt.IsZero() || !now.isKnown || now.diskBytes != d.lastCounters.diskBytes || max(now.totalBytes-d.lastCounters.totalBytes, d.lastCounters.totalBytes-now.totalBytes) >= minProgressBytes {
			d.progressedAt, d.lastCounters = d.checkedAt, now
		}
	}
	return time.Since(d.progressedAt) > saveStallTimeout
}

// writtenBy adds up /proc/*/io. What a process that has ended wrote counts for its parent.
func sumWriteCounters(all []process) (sum writeCounters) {
	for _, proc := range all {
		text, err := os.ReadFile("/proc/" + strconv.Itoa(proc.pid) + "/io")
		if err != nil || proc.pid == os.Getpid() {
			continue
		}
		for line := range strings.Lines(string(text)) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			count, _ := strconv.ParseInt(value, 10, 64)
			switch name {
			case "write_bytes":
				sum.diskBytes, sum.isKnown = sum.diskBytes+count, true
			case "wchar":
				sum.totalBytes += count
			}
		}
	}
	return sum
}
