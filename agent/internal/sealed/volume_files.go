package sealed

import (
	"path/filepath"
	"slices"

	"dekuper.io/agent/internal/activity"
)

// keepLastVersions replaces each half-written file in a volume's listing with its last saved version, and
// returns the replaced paths. Runs share a volume and merge it file by file, so a half-written file would
// spread to other runs, and restarting this run would not repair it.
//
// A file that was only appended to is probably a log, and is saved as it is. A file without an earlier
// version is skipped if its format shows that it is truncated.
func (c *Capturer) keepLastVersions(
	listed *listing,
	isPartial func(*treeFile) bool,
	storedChunks map[string]bool,
) (paths []string) {
	listed.Files = slices.DeleteFunc(listed.Files, func(file *treeFile) bool {
		if file.earlier != nil || !isPartial(file) {
			return false
		}
		switch last := c.folder.saved.copies[file.location()].newestStored(storedChunks); {
		case last != nil && !last.isPrefixOf(file):
			file.earlier = last
			paths = append(paths, file.Path)
		case last == nil && activity.IsTruncated(filepath.Join(c.folder.dir, file.Path)):
			listed.skip(file.Path, unfinished)
			return true
		default:
			file.Unfinished = true
		}
		return false
	})
	return paths
}
