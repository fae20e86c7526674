package sealed

import (
	"path"
	"regexp"
	"slices"
)

// Releases up to 0.3.0 marked half of a save as `unfinished` in a tree, and relied on the restore to leave it out by these names.
var (
	releasedEndings = []string{".ckpt", ".keras", ".msgpack", ".npz", ".pkl", ".pt", ".pth", ".safetensors"}
	releasedFolder  = regexp.MustCompile(`(?i)^(.*(?:checkpoint|ckpt|step|epoch|iter|iteration)s?[-_=]?\d+)/`)
)

func hasReleasedEnding(name string) bool { return slices.Contains(releasedEndings, path.Ext(name)) }

// isReleasedHalf is never true in a snapshot of this release from which a run restarts.
func isReleasedHalf(file *treeFile) bool { return file.Unfinished && hasReleasedEnding(file.Path) }

// withoutReleasedHalves leaves out such files, and the numbered folders around them in which all files are marked.
func withoutReleasedHalves(trees []*tree) []*tree {
	kept := pick(trees, func(location) bool { return true })
	for _, index := range kept {
		if !slices.ContainsFunc(index.Files, isReleasedHalf) {
			continue
		}
		hasHalf, hasWhole := map[string]bool{}, map[string]bool{"": true}
		for _, file := range index.Files {
			folder := releasedFolder.FindString(file.Path)
			hasHalf[folder], hasWhole[folder] = hasHalf[folder] || isReleasedHalf(file), hasWhole[folder] || !file.Unfinished
		}
		index.Files = slices.DeleteFunc(index.Files, func(file *treeFile) bool {
			folder := releasedFolder.FindString(file.Path)
			return isReleasedHalf(file) || hasHalf[folder] && !hasWhole[folder]
		})
	}
	return kept
}
