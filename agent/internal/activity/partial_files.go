package activity

import (
	"slices"
	"syscall"
	"time"
)

// filesBeingSaved returns the files that are open for writing, except for logs. It also omits files that were
// opened before the script's last dekuper-commit, which declared them complete.
func (h *history) filesBeingSaved(now time.Time) (paths []string) {
	for path, file := range h.open {
		// No close event arrives for a new hard link or after a queue overflow, so ask the kernel as well.
		errno := tryReadLease(path)
		hasNoWriter := errno == 0 || errno == syscall.ENOENT
		if hasNoWriter && now.Sub(file.lastBurstAt) > defaultQuietPeriod {
			h.recordClose(path, now)
		} else if !h.isLogLike(path, file, now) && !h.committedAt.After(file.firstBurstAt) {
			paths = append(paths, path)
		}
	}
	return paths
}

// isLogLike reports whether a file stays open by design, like a log or a database.
//
// Waiting for such a file to be closed would postpone snapshots forever. File names are unreliable, so a log
// is recognized by its behaviour: it grows slowly, and stays open while the command does other work.
//
// A slow save can look the same. Until a file has been open for maxSaveDuration, it is not a log if:
//   - earlier saves wrote it in one go,
//   - it has recently begun to replace a larger file, or
//   - it has a tensor format.
func (h *history) isLogLike(path string, file *openFile, now time.Time) bool {
	openFor := now.Sub(file.firstBurstAt)
	if openFor < maxRoutineGap {
		return false
	}
	size := statVersion(path).size
	growsSlowly := (size-file.appendOffset)/int64(file.bursts) < maxLogBytesPerBurst
	isIdle := now.Sub(file.lastBurstAt) > crashDetectionWindow
	if openFor > maxSaveDuration && (growsSlowly || isIdle) {
		return true
	}
	if !growsSlowly || h.wasWrittenByEarlierSaves(path, file) {
		return false
	}
	isReplacingLargerFile := file.baseline.size >= largeFileBytes && isClearlySmaller(size, file.baseline.size)
	if isReplacingLargerFile && openFor < crashDetectionWindow {
		return false
	}
	return h.staysOpenDuringOtherWork(file) && checkFormat(path) == formatUnknown
}

// wasWrittenByEarlierSaves reports whether the script has already saved a file of the same series (see
// SeriesOf). A file that is being appended to could be a reopened log, so it qualifies only after several
// earlier writes at irregular intervals.
func (h *history) wasWrittenByEarlierSaves(path string, file *openFile) bool {
	series := h.series[SeriesOf(path)]
	if series == nil || series.newestSize == 0 || file.wasJustCreated {
		return false
	}
	return file.appendOffset == 0 || (series.writeCount > 1 && !series.isSteady())
}

// staysOpenDuringOtherWork reports whether the command has carried on since it opened the file: it adds to
// the file at a steady rate, has started a later save, or is still printing.
func (h *history) staysOpenDuringOtherWork(file *openFile) bool {
	hasSavedSince := len(h.saveWrites) > 0 && h.lastSaveWrite().startedAt.Sub(file.firstBurstAt) > maxRoutineGap
	printedAt := h.PrintedAt()
	if h.sigterm != nil {
		printedAt = h.sigterm.printedAt
	}
	return file.isSteady() || hasSavedSince || printedAt.Sub(file.firstBurstAt) > minLogAge
}

// damagedFiles returns the recently closed files whose writer seems to have died halfway.
//
// The kernel closes the files of a dead process, so a close event does not prove that a file is complete. A
// file counts as damaged if its format shows that it is truncated, or if it shrank suspiciously within the
// last crashDetectionWindow.
func (h *history) damagedFiles(writes []fileWrite, exit *CommandExit, now time.Time) (paths []string) {
	seen := map[string]bool{}
	for _, write := range slices.Backward(writes[max(0, len(writes)-maxInspectedWrites):]) {
		if write.endedAt.Before(h.confirmedAt) || lastWriteEnd(writes).Sub(write.endedAt) > crashDetectionWindow {
			break
		}
		if _, exists := h.versions[write.path]; seen[write.path] || !exists || h.open[write.path] != nil {
			continue
		}
		seen[write.path] = true
		isRecent := now.Sub(write.endedAt) < crashDetectionWindow
		if (isRecent && h.hasShrunkSuspiciously(write, exit)) || IsTruncated(write.path) {
			paths = append(paths, write.path)
		}
	}
	return paths
}

// hasShrunkSuspiciously reports whether a rewrite left a file smaller in a way that suggests a crash.
//
// These cases are suspicious:
//   - The file is now empty.
//   - A large file shrank, except in a SIGTERM handler, which may deliberately save less than usual.
//   - A small file shrank and the command was killed. Otherwise it is normal for small files to shrink.
func (h *history) hasShrunkSuspiciously(write fileWrite, exit *CommandExit) bool {
	if !isClearlySmaller(write.size, write.previousSize) {
		return false
	}
	isFromSignalHandler := h.sigterm != nil && write.startedAt.Sub(h.sigterm.sentAt) > sigtermExitDelay
	largeFileShrank := write.previousSize >= largeFileBytes && !isFromSignalHandler
	shrankBeforeKill := exit != nil && exit.IsKilled && write.previousSize >= minSaveBytes
	return write.size == 0 || largeFileShrank || shrankBeforeKill
}

// filesInterruptedBySigterm returns the files that were being saved at SIGTERM and were not finished.
func (h *history) filesInterruptedBySigterm(exit *CommandExit, now time.Time) (paths []string) {
	if h.sigterm == nil || h.confirmedAt.After(h.sigterm.sentAt) {
		return nil
	}
	for path := range h.sigterm.expectedSizes {
		if !h.isIntactAfterSigterm(path, exit != nil && exit.GotSigint, now) {
			paths = append(paths, path)
		}
	}
	return paths
}

// isIntactAfterSigterm reports whether a file that was open at SIGTERM can be trusted.
//
// If earlier saves show how large the file should be, it must have reached that size, and the command must
// have kept writing after the signal. Any other file is trusted if it looks like a log, or if its writer
// survived the signal and so had the chance to finish it. SIGINT aborts a write, so after that signal the
// file must have been written anew.
func (h *history) isIntactAfterSigterm(path string, gotSigint bool, now time.Time) bool {
	current := statVersion(path)
	if current.changedAt.IsZero() {
		// The file was renamed or deleted, so nothing half-written remains at this path.
		return true
	}
	file := h.sigterm.openFiles[path]
	expectedSize := h.sigterm.expectedSizes[path]
	if expectedSize > 0 && file.appendOffset == 0 && !h.isLogLike(path, file, now) {
		return !isClearlySmaller(current.size, expectedSize) && h.modifiedAt.After(h.sigterm.sentAt)
	}
	writerSurvived := current.changedAt.Sub(h.sigterm.sentAt) > sigtermExitDelay
	if gotSigint {
		writerSurvived = h.hasBegunWriteSinceSigterm(path)
	}
	return h.mayBeNewLog(path, file, current.size) || h.isLogLike(path, file, now) || writerSurvived
}

// mayBeNewLog reports whether a file that was open at SIGTERM may be a log that was opened too recently for
// isLogLike to recognize.
//
// A file that has grown only a little is assumed to be a log, unless all of the following are true:
//   - The file was opened at about the time when another file was saved.
//   - The file was written from the start rather than appended to.
//   - The command saved nothing after SIGTERM.
func (h *history) mayBeNewLog(path string, file *openFile, size int64) bool {
	if size-file.appendOffset >= maxLogBytesPerBurst {
		return false
	}
	wasOpenedDuringSave := slices.ContainsFunc(h.saveWrites, func(other fileWrite) bool {
		return other.path != path && file.firstBurstAt.Sub(other.endedAt).Abs() < defaultQuietPeriod
	})
	return !wasOpenedDuringSave || file.appendOffset > 0 || h.changedAt.After(h.sigterm.sentAt)
}
