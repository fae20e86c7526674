package sealed

import (
	"path"
	"regexp"
	"slices"
)

// Releases up to 0.3.0 marked half of a save as `unfinished` in a tree, and relied on the restore to leave it out by these names.
var (
	legacyCheckpointExtensions = []string{".ckpt", ".keras", ".msgpack", ".npz", ".pkl", ".pt", ".pth", ".safetensors"}
	legacyCheckpointFolderPattern  = regexp.MustCompile(`(?i)^(.*(?:checkpoint|ckpt|step|epoch|iter|iteration)s?[-_=]?\d+)/`)
)

func hasReleasedEnding(name string) bool { return slices.Contains(legacyCheckpointExtensions, path.Ext(name)) }

// isReleasedHalf is never true in a snapshot of this release from which a run restarts.
func isLegacyPartialFile(file *treeFile) bool { return file.Unfinished && hasReleasedEnding(file.Path) }

// withoutReleasedHalves leaves out such files, and the numbered folders around them in which all files are marked.
func withoutLegacyPartialFiles(trees []*tree) []*tree {
	kept := filterTrees(trees, func(location) bool { return true })
	for _, index := range kept {
		if !slices.ContainsFunc(index.Files, isLegacyPartialFile) {
			continue
		}
		hasPartial, hasComplete := map[string]bool{}, map[string]bool{"": true}
		for _, file := range index.Files {
			folder := legacyCheckpointFolderPattern.FindString(file.Path)
			hasPartial[folder], hasComplete[folder] = hasPartial[folder] || isLegacyPartialFile(file), hasComplete[folder] || !file.Unfinished
		}
		index.Files = slices.DeleteFunc(index.Files, func(file *treeFile) bool {
			folder := legacyCheckpointFolderPattern.FindString(file.Path)
			return isLegacyPartialFile(file) || hasPartial[folder] && !hasComplete[folder]
		})
	}
	return kept
}
