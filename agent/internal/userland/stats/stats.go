// Package stats reads the resource usage of its container from the kernel.
package stats

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Stats is the resource usage of a container at one moment. Unknown values are missing.
type Stats struct {
	At               int64 `json:"at"`              // Unix milliseconds.
	CPUMillis        int64 `json:"cpuMs,omitempty"` // Since the container's start, of all processors together.
	MemoryBytes      int64 `json:"memoryBytes,omitempty"`
	MemoryLimitBytes int64 `json:"memoryLimitBytes,omitempty"`
	DiskBytes        int64 `json:"diskBytes,omitempty"`
	InputAt          int64 `json:"inputAt,omitempty"` // Unix milliseconds of the last input to a terminal.
	GPUs             []GPU `json:"gpus,omitempty"`
}

// Write writes the container's figures as one line of JSON. Counting the files on its disk can take seconds.
// root is the folder under which /sys lies.
func Write(out io.Writer, root string, withDisk bool) error {
	now := Stats{At: time.Now().UnixMilli(), GPUs: readGPUs(), InputAt: lastInput(root + "/dev/pts")}
	now.readGroup(root + "/sys/fs/cgroup")
	if mounts, err := os.ReadFile("/proc/self/mountinfo"); err == nil && withDisk {
		now.DiskBytes = diskUse(volumes(string(mounts)))
	}
	return json.NewEncoder(out).Encode(now)
}

// readGroup reads the container's control group, of version 2 or 1. Memory that the kernel can take back at once does not count.
func (s *Stats) readGroup(dir string) {
	file := func(name string) string {
		text, _ := os.ReadFile(filepath.Join(dir, name))
		return string(text)
	}
	if cpu := file("cpu.stat"); strings.Contains(cpu, "usage_usec") {
		s.CPUMillis = field(cpu, "usage_usec") / 1000
		s.MemoryBytes = number(file("memory.current")) - field(file("memory.stat"), "inactive_file")
		s.MemoryLimitBytes = number(file("memory.max"))
		return
	}
	s.CPUMillis = number(file("cpuacct/cpuacct.usage")) / 1_000_000
	s.MemoryBytes = number(file("memory/memory.usage_in_bytes")) - field(file("memory/memory.stat"), "total_inactive_file")
	if limit := number(file("memory/memory.limit_in_bytes")); limit < 1<<60 { // Higher values mean that there is no limit.
		s.MemoryLimitBytes = limit
	}
}

// lastInput returns the latest access time of the terminals in a folder, as `w` does. The kernel sets it when a
// program reads what the user has typed, whether that came through a shell, ssh or a notebook.
func lastInput(dir string) (millis int64) {
	terminals, _ := filepath.Glob(filepath.Join(dir, "[0-9]*"))
	for _, path := range terminals {
		var stat syscall.Stat_t
		if syscall.Stat(path, &stat) == nil {
			millis = max(millis, stat.Atim.Sec*1000)
		}
	}
	return millis
}

// field returns the number that follows a name, or 0 if the text does not have the name.
func field(text, name string) int64 {
	for line := range strings.Lines(text) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			return number(value)
		}
	}
	return 0
}

func number(text string) int64 {
	value, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return value
}
