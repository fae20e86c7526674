package stats

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// DiskUse is what a container has written, in bytes, counted as the kubelet does.
type DiskUsage struct {
	Total int64
	// Largest is the most in one volume, or in the container's own file system.
	Largest int64
	// Caches is what the caches take that outlive the run. The other figures do not include it.
	Caches int64
}

// DiskMeter measures the volumes of a container, and what was written into the file system of its image.
type DiskMeter struct {
	root    string
	volumes []string
	startedAt   time.Time
}

// NewDiskMeter must be called when the container starts. Files outside the volumes count if they were created since,
// which includes the copies of the image's files that a write makes.
func NewDiskMeter(root string, volumes ...string) *DiskMeter {
	return &DiskMeter{root, volumes, time.Now()}
}

// Measure walks through all files.
func (m *DiskMeter) Measure() DiskUsage {
	largest := m.sumFileBlocks(m.root, m.startedAt)
	total := largest
	for _, volume := range m.volumes {
		bytes := m.sumFileBlocks(volume, time.Time{})
		total, largest = total+bytes, max(largest, bytes)
	}
	return DiskUsage{total, largest, m.sumFileBlocks(filepath.Join(m.root, "dekuper/cache"), time.Time{})}
}

// count adds up the blocks of the files below top that were created since a time. It enters no volume and no other mount.
func (m *DiskMeter) sumFileBlocks(top string, since time.Time) (bytes int64) {
	mount, err := os.Stat(top)
	if err != nil {
		return 0
	}
	agentDir := filepath.Join(m.root, "dekuper")
	seenInodes := map[uint64]bool{}
	filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == top {
			return nil // A folder that cannot be read counts as empty.
		}
		info, err := entry.Info()
		if err != nil {
			return nil
		}
		stat := info.Sys().(*syscall.Stat_t)
		if entry.IsDir() && (stat.Dev != mount.Sys().(*syscall.Stat_t).Dev || path == agentDir || slices.Contains(m.volumes, path)) {
			return filepath.SkipDir
		}
		if !seenInodes[stat.Ino] && (since.IsZero() || IsCreatedSince(path, stat, since)) {
			if stat.Nlink > 1 && !entry.IsDir() {
				seenInodes[stat.Ino] = true
			}
			bytes += stat.Blocks * 512
		}
		return nil
	})
	return bytes
}
