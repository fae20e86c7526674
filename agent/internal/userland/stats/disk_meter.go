package stats

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// DiskUsage is the disk space that a container uses, in bytes, counted the way the kubelet counts it.
type DiskUsage struct {
	Total int64
	// Largest is the usage of the fullest volume, or of the container's own file system if that is higher.
	Largest int64
	// Caches is the size of the caches that outlive the run. Total and Largest do not include it.
	Caches int64
}

// DiskMeter measures the disk usage of a container's volumes and writable layer.
type DiskMeter struct {
	root      string
	volumes   []string
	startedAt time.Time
}

// NewDiskMeter must be called when the container starts. Outside the volumes, the meter counts only files
// created after this call, including copy-on-write copies of the image's files.
func NewDiskMeter(root string, volumes ...string) *DiskMeter {
	return &DiskMeter{root, volumes, time.Now()}
}

// Measure walks the container's file system and volumes, and returns their disk usage.
func (m *DiskMeter) Measure() DiskUsage {
	largest := m.sumFileBlocks(m.root, m.startedAt)
	total := largest
	for _, volume := range m.volumes {
		bytes := m.sumFileBlocks(volume, time.Time{})
		total += bytes
		largest = max(largest, bytes)
	}
	return DiskUsage{total, largest, m.sumFileBlocks(filepath.Join(m.root, "dekuper/cache"), time.Time{})}
}

// sumFileBlocks returns the disk space used by the files under the folder `top` that were created after the
// time `since`. It does not descend into volumes or other mounts.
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
		isOtherMount := stat.Dev != mount.Sys().(*syscall.Stat_t).Dev
		if entry.IsDir() && (isOtherMount || path == agentDir || slices.Contains(m.volumes, path)) {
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
