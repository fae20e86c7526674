package sealed

import (
	"path"
	"regexp"
	"slices"
)

// Releases up to 0.3.0 included half-written checkpoint files in snapshots, marked as unfinished. A restore
// must skip such files, and recognizes them by these extensions and folder names.
var (
	legacyCheckpointExtensions = []string{
		".ckpt",
		".keras",
		".msgpack",
		".npz",
		".pkl",
		".pt",
		".pth",
		".safetensors",
	}
	legacyCheckpointFolderPattern = regexp.MustCompile(
		`(?i)^(.*(?:checkpoint|ckpt|step|epoch|iter|iteration)s?[-_=]?\d+)/`,
	)
)

// hasReleasedEnding reports whether name has an extension by which releases up to 0.3.0 recognized
// checkpoints.
func hasReleasedEnding(name string) bool {
	return slices.Contains(legacyCheckpointExtensions, path.Ext(name))
}

// isLegacyPartialFile reports whether a file is a half-written checkpoint as releases up to 0.3.0 marked it.
// Later releases put no such file in a snapshot from which a run restarts.
func isLegacyPartialFile(file *treeFile) bool { return file.Unfinished && hasReleasedEnding(file.Path) }

// withoutLegacyPartialFiles removes the half-written checkpoint files from snapshots taken by releases up to
// 0.3.0. If such a file is in a numbered folder like checkpoint-2 that has no complete file, all files of
// that folder are removed.
func withoutLegacyPartialFiles(trees []*tree) []*tree {
	kept := filterTrees(trees, func(location) bool { return true })
	for _, index := range kept {
		if !slices.ContainsFunc(index.Files, isLegacyPartialFile) {
			continue
		}
		hasPartial := map[string]bool{}
		hasComplete := map[string]bool{"": true}
		for _, file := range index.Files {
			folder := legacyCheckpointFolderPattern.FindString(file.Path)
			hasPartial[folder] = hasPartial[folder] || isLegacyPartialFile(file)
			hasComplete[folder] = hasComplete[folder] || !file.Unfinished
		}
		index.Files = slices.DeleteFunc(index.Files, func(file *treeFile) bool {
			folder := legacyCheckpointFolderPattern.FindString(file.Path)
			return isLegacyPartialFile(file) || hasPartial[folder] && !hasComplete[folder]
		})
	}
	return kept
}
