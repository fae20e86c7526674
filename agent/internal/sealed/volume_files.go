package sealed

import (
	"path/filepath"
	"slices"

	"dekuper.io/agent/internal/activity"
)

// keepLastVersions lets a half-written file of a volume stay at its last saved version. Runs share a volume and merge it file by
// file, so no restart can undo one run's damage. It returns the paths of such files.
func (f *Folder) keepLastVersions(listed *listing, isPartial func(*treeFile) bool, storedChunks map[string]bool) (paths []string) {
	listed.Files = slices.DeleteFunc(listed.Files, func(file *treeFile) bool {
		if file.earlier != nil || !isPartial(file) {
			return false
		}
		switch last := f.copies[file.location()].newestStored(storedChunks); {
		case last != nil && !last.isPrefixOf(file):
			file.earlier, paths = last, append(paths, file.Path)
		case last == nil && activity.IsTruncated(filepath.Join(f.dir, file.Path)):
			listed.skip(file.Path, unfinished)
			return true
		default:
			file.Unfinished = true
		}
		return false
	})
	return paths
}
