package unsaved

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"dekuper.io/agent/internal/cleanup"
)

// image tells the folders of a container's overlay below which nothing has been written, so that even an image with a
// whole dataset takes no time to search. The zero value knows none.
type image struct {
	device uint64
	// writableSince is cleanup.WritableSince for the root.
	writableSince time.Time
	// leadsToMount has the mount points and the folders above them, which a write to another file system leaves as they are.
	leadsToMount map[string]bool
}

func imageAt(root string) image {
	const mountPointColumn = 4
	found, isMountPoint := image{writableSince: cleanup.WritableSince(root), leadsToMount: map[string]bool{}}, false
	table, _ := os.ReadFile("/proc/self/mountinfo")
	for line := range strings.Lines(string(table)) {
		// The kernel writes a space as \040.
		folder, err := strconv.Unquote(`"` + strings.ReplaceAll(strings.Fields(line)[mountPointColumn], `"`, `\"`) + `"`)
		isMountPoint = isMountPoint || folder == root
		for ; err == nil && !found.leadsToMount[folder]; folder = filepath.Dir(folder) {
			found.leadsToMount[folder] = true
		}
	}
	var top syscall.Stat_t
	if !isMountPoint || syscall.Stat(root, &top) != nil {
		return image{}
	}
	found.device = top.Dev
	return found
}

func (i image) isUntouched(folder string, entry fs.DirEntry) bool {
	if i.writableSince.IsZero() || i.leadsToMount[folder] {
		return false
	}
	info, err := entry.Info()
	if err != nil {
		return false
	}
	stat := info.Sys().(*syscall.Stat_t)
	return stat.Dev == i.device && time.Unix(stat.Ctim.Unix()).Before(i.writableSince)
}
