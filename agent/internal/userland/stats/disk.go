package stats

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Time limit for counting files. Folders with millions of files have no figure.
const countWithin = 2 * time.Second

// volumes finds the pod's own volumes on disk in the kernel's list of mounts. The kubelet counts what they hold.
func volumes(mountinfo string) []string {
	var folders, sources []string
	for line := range strings.Lines(mountinfo) {
		fields := strings.Fields(line)
		if len(fields) < 5 || !strings.Contains(fields[3], "/kubernetes.io~empty-dir/") || strings.HasPrefix(fields[4], "/dekuper/") {
			continue
		}
		if source := fields[3]; !slices.Contains(sources, source) {
			sources = append(sources, source)
			folders = append(folders, fields[4])
		}
	}
	return folders
}

// diskUse adds up the blocks that the folders' files take. It returns 0 if that takes too long.
func diskUse(folders []string) (bytes int64) {
	deadline := time.Now().Add(countWithin)
	for _, folder := range folders {
		filepath.WalkDir(folder, func(_ string, entry fs.DirEntry, err error) error {
			if time.Now().After(deadline) {
				return filepath.SkipAll
			}
			if err != nil {
				return nil // A folder that cannot be read counts as empty.
			}
			if info, err := entry.Info(); err == nil {
				bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
			}
			return nil
		})
	}
	if time.Now().After(deadline) {
		return 0
	}
	return bytes
}
