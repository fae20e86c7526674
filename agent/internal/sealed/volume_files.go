package sealed

import (
	"path/filepath"
	"slices"

	"dekuper.io/agent/internal/activity"
)

// keepLastVersions lets a half-written file of a volume stay at its last saved version. Runs share a volume and merge it file by
// file, so no restart can undo one run's damage. It returns the paths of such files.
func (f *Folder) keepLastVersions(found *listing, isPartial func(*treeFile) bool, has map[string]bool) (paths []string) {
	found.Files = slices.DeleteFunc(found.Files, func(file *treeFile) bool {
		if file.earlier != nil || !isPartial(file) {
			return false
		}
		switch last := f.copies[file.location()].held(has); {
		case last != nil && !last.isContinuedBy(file):
			file.earlier, paths = last, append(paths, file.Path)
		case last == nil && activity.IsTruncated(filepath.Join(f.dir, file.Path)):
			found.skip(file.Path, unfinished)
			return true
		default:
			file.Unfinished = true
		}
		return false
	})
	return paths
}
