package container

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	// torchrunKillDelay is how long torchrun (before PyTorch 2.12) waits after SIGTERM before killing its
	// workers. It ignores the task's grace period.
	torchrunKillDelay = 30 * time.Second
	// minProgressBytes is how much a terminating command must write to sockets or pipes to count as still
	// saving its state. Ordinary logging stays below this threshold.
	minProgressBytes = 1 << 20
	// saveStallTimeout cuts the grace period short if a terminating command writes nothing for this long.
	saveStallTimeout = 2 * time.Minute
)

// launcherPattern matches the /proc/PID/cmdline of torchrun and of launchers that are built on it.
var launcherPattern = regexp.MustCompile(
	`(^|[/\x00])(torchrun|torch\.distributed\.(run|launch)|accelerate\x00launch)\x00`,
)

// process holds the fields of /proc/PID/stat that the agent needs.
type process struct {
	pid, parentPID, groupID, sessionID int
	isZombie                           bool
	// isFork is true if the process has not called exec since its parent forked it.
	isFork bool
}

// forkedWithoutExec is the kernel's process flag PF_FORKNOEXEC.
const forkedWithoutExec = 0x40

// readStat returns the fields of a stat file in /proc that follow the program's name.
func readStat(path string) []string {
	text, _ := os.ReadFile(path)
	_, fields, _ := strings.CutLast(string(text), ")")
	return strings.Fields(fields)
}

func readProcess(pid int) (found process, exists bool) {
	fields := readStat("/proc/" + strconv.Itoa(pid) + "/stat")
	if len(fields) < 7 {
		return found, false
	}
	parent, _ := strconv.Atoi(fields[1])
	group, _ := strconv.Atoi(fields[2])
	session, _ := strconv.Atoi(fields[3])
	flags, _ := strconv.Atoi(fields[6])
	return process{pid, parent, group, session, fields[0] == "Z", flags&forkedWithoutExec != 0}, true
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

// writeCounters holds how many bytes were written to disk, and how many in total, including to sockets and
// pipes.
type writeCounters struct {
	DiskBytes, TotalBytes int64
	IsKnown               bool
}

// stallDetector notices when the container's processes have stopped writing.
type stallDetector struct {
	readCounters            func() writeCounters
	checkedAt, progressedAt time.Time
	// lastCounters holds the counters as of progressedAt.
	lastCounters writeCounters
}

// hasStalled reports whether there has been no progress for saveStallTimeout. Any write to disk is progress,
// and so is a substantial upload. If the kernel provides no counters, progress is assumed.
func (d *stallDetector) hasStalled() bool {
	if time.Since(d.checkedAt) > saveStallTimeout/100 {
		d.checkedAt = time.Now()
		current := d.readCounters()
		last := d.lastCounters
		wroteToDisk := current.DiskBytes != last.DiskBytes
		uploaded := max(current.TotalBytes-last.TotalBytes, last.TotalBytes-current.TotalBytes) >= minProgressBytes
		if d.progressedAt.IsZero() || !current.IsKnown || wroteToDisk || uploaded {
			d.progressedAt, d.lastCounters = d.checkedAt, current
		}
	}
	return time.Since(d.progressedAt) > saveStallTimeout
}

func countAllWrites() writeCounters { return sumWriteCounters(descendants()) }

// countWritesOf covers one command's session and its descendants, but not a user's shell or the agent's own probes.
func countWritesOf(leader int) writeCounters {
	var own []process
	isOwn := map[int]bool{}
	for _, proc := range descendants() { // Parents come first in the list.
		if isOwn[proc.pid] = proc.sessionID == leader || isOwn[proc.parentPID]; isOwn[proc.pid] {
			own = append(own, proc)
		}
	}
	return sumWriteCounters(own)
}

// sumWriteCounters adds up /proc/PID/io over the given processes. The kernel adds the counters of an exited
// process to those of its parent.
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
				sum.DiskBytes, sum.IsKnown = sum.DiskBytes+count, true
			case "wchar":
				sum.TotalBytes += count
			}
		}
	}
	return sum
}
