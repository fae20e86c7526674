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
	launcherPatience = 30 * time.Second
	// Bytes that a program must send for that to count as saving. A log has fewer.
	leastSent = 1 << 20
	// stalledAfter is how long a command that was told to end may write nothing, however long its grace period is.
	stalledAfter = 2 * time.Minute
)

var launcher = regexp.MustCompile(`(^|[/\x00])(torchrun|torch\.distributed\.(run|launch)|accelerate\x00launch)\x00`)

// end sends SIGTERM to a process group, and returns when that has ended, its grace period is over, or it has stopped saving.
func end(group int, grace time.Duration) {
	deadline, saving := time.Now().Add(grace), progress{written: func() counts { return writtenBy(descendants()) }}
	goesOn := func() bool { return time.Now().Before(deadline) && !saving.hasStalled() }
	if grace > launcherPatience {
		workers := workersOf(processes(), group)
		for _, worker := range workers {
			syscall.Kill(-worker, syscall.SIGTERM)
		}
		for slices.ContainsFunc(workers, isRunning) && goesOn() {
			time.Sleep(groupCheck)
		}
	}
	syscall.Kill(-group, syscall.SIGTERM)
	for syscall.Kill(-group, 0) == nil && goesOn() {
		time.Sleep(groupCheck)
	}
}

// process is a line of /proc/*/stat.
type process struct {
	id, parent, group int
	isZombie          bool
}

func readProcess(id int) (found process, exists bool) {
	text, _ := os.ReadFile("/proc/" + strconv.Itoa(id) + "/stat")
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if len(fields) < 3 {
		return found, false
	}
	parent, _ := strconv.Atoi(fields[1])
	group, _ := strconv.Atoi(fields[2])
	return process{id, parent, group, fields[0] == "Z"}, true
}

func isRunning(id int) bool {
	found, exists := readProcess(id)
	return exists && !found.isZombie
}

func processes() (all []process) {
	folders, _ := filepath.Glob("/proc/[0-9]*")
	for _, folder := range folders {
		id, _ := strconv.Atoi(filepath.Base(folder))
		if found, exists := readProcess(id); exists {
			all = append(all, found)
		}
	}
	return all
}

// workersOf returns the processes that a torchrun of the group has started. Each leads a group of its own.
func workersOf(all []process, group int) (workers []int) {
	for _, parent := range all {
		words, _ := os.ReadFile("/proc/" + strconv.Itoa(parent.id) + "/cmdline")
		if parent.group != group || !launcher.Match(words) {
			continue
		}
		for _, child := range all {
			if child.parent == parent.id && child.group == child.id {
				workers = append(workers, child.id)
			}
		}
	}
	return workers
}

// counts are the bytes that have gone to disks, and to anywhere.
type counts struct {
	stored, sent int64
	isKnown      bool
}

// progress follows what the container's processes write.
type progress struct {
	written           func() counts
	lookedAt, movedAt time.Time
	last              counts // At `movedAt`.
}

func (p *progress) hasStalled() bool {
	if time.Since(p.lookedAt) > stalledAfter/100 {
		p.lookedAt = time.Now()
		now := p.written()
		if p.movedAt.IsZero() || !now.isKnown || now.stored != p.last.stored || max(now.sent-p.last.sent, p.last.sent-now.sent) >= leastSent {
			p.movedAt, p.last = p.lookedAt, now
		}
	}
	return time.Since(p.movedAt) > stalledAfter
}

// writtenBy adds up /proc/*/io. What a process that has ended wrote counts for its parent.
func writtenBy(all []process) (sum counts) {
	for _, one := range all {
		text, err := os.ReadFile("/proc/" + strconv.Itoa(one.id) + "/io")
		if err != nil || one.id == os.Getpid() {
			continue
		}
		for line := range strings.Lines(string(text)) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			count, _ := strconv.ParseInt(value, 10, 64)
			switch name {
			case "write_bytes":
				sum.stored, sum.isKnown = sum.stored+count, true
			case "wchar":
				sum.sent += count
			}
		}
	}
	return sum
}
