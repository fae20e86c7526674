package activity

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// mayBelongToSave reports whether a write to path can be part of a save.
//
// Programs constantly write scratch files to the home and temporary folders, and scratch files must not delay
// snapshots. Within these two folders, a write counts only if its directory has received a large file. The
// temporary folder is ignored entirely once the command is known to save somewhere else, and the home folder
// once the command uses the checkpoint folder.
func (h *history) mayBelongToSave(path string) bool {
	isTemporary := isBelow(path, h.Temporary)
	folder := filepath.Dir(path)
	if !isTemporary && !isBelow(path, h.Home) {
		return true
	}
	if isTemporary && h.savesOutsideTmp || h.savesToCheckpoint {
		return false
	}
	if !h.saveFolders[folder] && len(h.saveFolders) < maxTrackedPaths && statVersion(path).size >= largeFileBytes {
		h.saveFolders[folder] = true
	}
	return h.saveFolders[folder]
}

func isBelow(path, folder string) bool { return folder != "" && strings.HasPrefix(path, folder+"/") }

// learnWhereSavesGo draws conclusions from a write that may belong to a save. If earlier writes turn out to be
// scratch data, it forgets them, so that an unfinished download does not make the save look unfinished.
func (h *history) learnWhereSavesGo(write fileWrite) {
	isInCheckpoint := isBelow(write.path, h.Checkpoint)
	isLargeOutsideTmp := write.size >= largeFileBytes && !isBelow(write.path, h.Temporary)
	if isNews := isInCheckpoint && !h.savesToCheckpoint || isLargeOutsideTmp && !h.savesOutsideTmp; !isNews {
		return
	}
	h.savesOutsideTmp, h.savesToCheckpoint = true, isInCheckpoint
	isScratchWrite := func(earlier fileWrite) bool { return !h.mayBelongToSave(earlier.path) }
	isScratchFile := func(path string, _ *openFile) bool { return !h.mayBelongToSave(path) }
	if h.sigterm != nil {
		maps.DeleteFunc(h.sigterm.openFiles, isScratchFile)
		maps.DeleteFunc(h.sigterm.expectedSizes, func(path string, _ int64) bool { return !h.mayBelongToSave(path) })
		if len(h.saveWrites) > 0 && isScratchWrite(h.lastSaveWrite()) {
			h.sigterm.isBetweenFiles = false
		}
	}
	maps.DeleteFunc(h.open, isScratchFile)
	h.saveWrites = slices.DeleteFunc(h.saveWrites, isScratchWrite)
	h.routineWrites = slices.DeleteFunc(h.routineWrites, isScratchWrite)
}
