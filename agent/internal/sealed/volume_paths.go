package sealed

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// maxVolumeKeys limits a list of keys to its smallest ones. It must match packages/protocol/src/sealed/tree.ts.
const maxVolumeKeys = 50_000

// volumePaths lets a client tell whether the first worker, whose volumes are saved, has the files that the other
// workers wrote to their copies. No worker sees another's files, so each lists its own by their PathKey.
type volumePaths struct {
	// Saved has all files in the first worker's volumes. It is absent at the other workers.
	Saved []uint32 `json:"saved,omitzero"`
	// Unsaved has another worker's new files, by the path of their entry in tree.Skipped.
	Unsaved map[string][]uint32 `json:"unsaved,omitempty"`
}

// PathKey returns a short hash of an absolute path, as the task sees it.
func PathKey(absolute string) uint32 {
	sum := sha256.Sum256([]byte(absolute))
	return binary.BigEndian.Uint32(sum[:])
}

// SmallestKeys sorts keys, and returns as many as an index takes. The result is never nil.
func SmallestKeys(keys []uint32) []uint32 {
	slices.Sort(keys)
	keys = slices.Compact(keys)
	return append([]uint32{}, keys[:min(len(keys), maxVolumeKeys)]...)
}

// volumePathsOf returns nil if there is nothing to compare.
func volumePathsOf(found Strays, excluded *exclusions) *volumePaths {
	paths := &volumePaths{Saved: found.VolumeKeys, Unsaved: map[string][]uint32{}}
	for _, group := range found.Groups {
		var keys []uint32
		for _, file := range group.Files {
			if group.Omitted == StrayIsInVolume && !excluded.hasStray(file, false) {
				keys = append(keys, PathKey(file))
			}
		}
		if len(keys) > 0 {
			paths.Unsaved[group.Path] = SmallestKeys(keys)
		}
	}
	if paths.Saved == nil && len(paths.Unsaved) == 0 {
		return nil
	}
	return paths
}
