package unsaved

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/sealed"
)

// byproducts matches logs and caches. Their names differ from worker to worker, even if all do the same work.
var byproducts = regexp.MustCompile(
	`\.log$|/events\.out\.tfevents\.|/cache-[0-9a-f]{16}[^/]*\.arrow$|/(\.cache|logs|wandb|xet|(triton|(torch)?inductor)([-_][^/]*)?)/`,
)

// VolumeKeys returns the sealed.PathKey of each file in the named volumes, or nil if that takes longer than TimeLimit.
// It must run in the task's container.
func VolumeKeys(root paths.Root) []uint32 {
	var keys []uint32
	deadline := time.Now().Add(TimeLimit)
	for _, mount := range root.Mounts() {
		if filepath.WalkDir(mount, func(path string, entry fs.DirEntry, err error) error {
			if time.Now().After(deadline) {
				return os.ErrDeadlineExceeded
			} else if err == nil && !entry.IsDir() {
				keys = append(keys, sealed.PathKey(strings.TrimPrefix(path, strings.TrimSuffix(string(root), "/"))))
			}
			return nil
		}) != nil {
			return nil
		}
	}
	return sealed.SmallestKeys(keys)
}
