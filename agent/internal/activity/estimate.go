package activity

import (
	"slices"
	"time"
)

// Phase says whether a command is in the middle of saving its state, as far as its writes show.
type Phase string

const (
	// Calm means that no save is under way, so a snapshot can be taken.
	Calm Phase = "calm"
	// Unsure means that the latest save may be complete, but earlier saves give no evidence either way.
	Unsure Phase = "unsure"
	// Saving means that a save is under way, or that the command ended in the middle of one.
	Saving Phase = "saving"
	// Finished means that the command has ended, and completed its last save before it did.
	Finished Phase = "finished"
)

const (
	// maxLogBytesPerBurst separates logs from saves: a log grows by less than this per burst of writes.
	maxLogBytesPerBurst = 256 << 10
	// minLogAge helps to recognize logs: a slowly growing file counts as a log if the command is still
	// printing output this long after opening the file.
	minLogAge = 15 * time.Second
	// maxSaveDuration is the longest that saving one file is expected to take. A file that stays open longer
	// without growing fast, such as a database, is treated like a log.
	maxSaveDuration = 10 * time.Minute
	// crashDetectionWindow is how long after a file shrinks or is deleted the agent suspects that the writer
	// has crashed. A crash may not be visible at once, because torchrun outlives a dead worker by up to 30
	// seconds.
	crashDetectionWindow = time.Minute
	// minSaveBytes is how large a file must have been for shrinking to suggest damage. Smaller files are
	// often status files, which shrink in normal use.
	minSaveBytes = 512
	// sigtermExitDelay is how long SIGTERM may take to kill a process. Any later write comes from a process
	// that handles the signal.
	sigtermExitDelay = 200 * time.Millisecond
	// maxCheapRerun is the longest run that is cheap to repeat from the start. See reasonTooCostlyToRerun.
	maxCheapRerun = 15 * time.Minute
	// maxInspectedWrites limits how many of the most recently written files have their format checked.
	maxInspectedWrites = 32
)

// CommandExit describes when and how a command ended.
type CommandExit struct {
	StartedAt, EndedAt time.Time
	HasSucceeded       bool
	// IsKilled is true if the command died from a signal other than the agent's SIGTERM.
	IsKilled bool
	// HasExitCodeZero is true if the command exited with code 0, even in response to SIGTERM.
	HasExitCodeZero bool
	// GotSigint is true if the agent sent SIGINT in place of SIGTERM. Python then abandons a save that is under way,
	// but still lives to flush and close its files.
	GotSigint bool
}

// Estimate says whether a worker is saving at a given instant. The daemon uses it to time snapshots.
type Estimate struct {
	Phase Phase `json:"phase"`
	// reason names the heuristic that decided Phase.
	reason reason
	// QuietMs is the time since the last write that may belong to a save.
	QuietMs int64 `json:"quietMs"`
	// IsLarge is true if the most recent save includes a large file.
	IsLarge bool `json:"isLarge"`
	// Events counts all file system events so far, which lets the daemon detect writes between two estimates.
	Events int64 `json:"events"`
	// Partial lists the paths of the files that look half-written.
	Partial []string `json:"-"`
}

// sigtermState records what the command was writing just before it was sent SIGTERM.
type sigtermState struct {
	sentAt, printedAt time.Time
	// isBetweenFiles is true if a model was being saved, and more files of that save were expected.
	isBetweenFiles bool
	// expectedSizes maps each file that was being written to the size that it had in earlier saves.
	expectedSizes map[string]int64
	openFiles     map[string]*openFile
}

// recordSigterm remembers which saves are in progress, so that the final estimate can tell whether the
// command went on to finish them.
func (h *history) recordSigterm(now time.Time) {
	h.sigterm = &sigtermState{
		sentAt:        now,
		printedAt:     h.PrintedAt(),
		expectedSizes: map[string]int64{},
		openFiles:     map[string]*openFile{},
	}
	if _, hasModel := h.classifyWritesSince(h.changedAt.Add(-defaultQuietPeriod)); hasModel && h.hasUnconfirmedSave() {
		quietPeriod, position := quietPeriodAfter(h.lastSaveWrite(), h.pauses())
		h.sigterm.isBetweenFiles = position == middleOfSave && now.Sub(h.changedAt) < quietPeriod
	}
	for _, path := range h.filesBeingSaved(now) {
		h.sigterm.expectedSizes[path] = h.open[path].baseline.size
		h.sigterm.openFiles[path] = h.open[path]
		if series := h.series[SeriesOf(path)]; series != nil {
			h.sigterm.expectedSizes[path] = series.newestSize
		}
	}
}

// estimate decides whether a save is under way. exit is nil while the command is running.
func (h *history) estimate(exit *CommandExit, now time.Time) Estimate {
	partial := h.filesBeingSaved(now)
	if exit != nil {
		now = latest(exit.EndedAt, h.changedAt)
	}
	isLarge, hasModel := h.classifyWritesSince(h.changedAt.Add(-defaultQuietPeriod))
	estimate := Estimate{QuietMs: min(now.Sub(h.changedAt), time.Hour).Milliseconds(), IsLarge: isLarge}
	if exit != nil && exit.HasSucceeded {
		estimate.Phase, estimate.reason = Finished, reasonSucceeded
		return estimate
	}

	partial = slices.Concat(
		partial,
		h.damagedFiles(h.saveWrites, exit, now),
		h.damagedFiles(h.routineWrites, exit, now),
		h.filesInterruptedBySigterm(exit, now),
	)
	for _, path := range partial {
		estimate.IsLarge = estimate.IsLarge || statVersion(path).size >= largeFileBytes
	}
	slices.Sort(partial)
	estimate.Partial = slices.Compact(partial)

	switch {
	case len(partial) > 0:
		estimate.Phase, estimate.reason = Saving, reasonPartialFiles
	case exit == nil:
		estimate.Phase, estimate.reason = h.phaseWhileRunning(now)
	default:
		estimate.Phase, estimate.reason = h.phaseAfterExit(*exit, now, hasModel)
	}
	return estimate
}

// phaseWhileRunning estimates the phase of a running command that has no half-written file. Such a command
// may still be between two files of one save. The first heuristic that applies decides; reasons.go explains
// each of them.
func (h *history) phaseWhileRunning(now time.Time) (Phase, reason) {
	switch {
	case h.isBetweenRoutineWrites(now):
		return Saving, reasonBetweenRoutineWrites
	case h.hasJustDeletedSave(now):
		return Saving, reasonSaveDeleted
	case !h.hasUnconfirmedSave():
		return Calm, reasonNoSavePending
	}

	quietPeriod, position := quietPeriodAfter(h.lastSaveWrite(), h.pauses())
	if longestPause, isContinuous := detectContinuousWriter(h.saveWrites); isContinuous && position == unknownPosition {
		quietPeriod, position = longestPause/2, endOfSave
	}
	switch {
	case now.Sub(h.changedAt) < quietPeriod:
		return Saving, reasonRecentWrite
	case h.mayBeStalled(now, h.PrintedAt()):
		return Saving, reasonStalled
	case position == endOfSave:
		return Calm, reasonLastFileWritten
	}
	return Unsure, reasonNoPrecedent
}

// phaseAfterExit estimates whether a command that failed or was stopped completed its last save, given that
// it left no half-written file. hasModel says whether its last writes look like model weights. The first
// heuristic that applies decides; reasons.go explains each of them.
func (h *history) phaseAfterExit(exit CommandExit, now time.Time, hasModel bool) (Phase, reason) {
	lastWriteAt := latest(h.changedAt, lastWriteEnd(h.routineWrites))
	gotSigterm := h.sigterm != nil
	wroteAfterSigterm := gotSigterm && lastWriteAt.After(h.sigterm.sentAt)
	if wroteAfterSigterm && exit.GotSigint {
		wroteAfterSigterm = h.hasSavedOnSigint()
	}
	savedOnSigterm := wroteAfterSigterm && !exit.IsKilled
	switch {
	case h.isFinalSaveConfirmed(lastWriteAt):
		return Finished, reasonConfirmedByScript
	case h.wasSaveAbandonedOnSigterm(exit):
		return Saving, reasonAbandonedOnSigterm
	case savedOnSigterm && h.hasHandledSigterm(exit, lastWriteAt):
		return Finished, reasonSavedBySignalHandler
	}

	printedAt := h.PrintedAt()
	if gotSigterm && !wroteAfterSigterm {
		// Evaluate the state at the time of SIGTERM, so that a slow shutdown is not mistaken for the quiet
		// period after a complete save.
		now, printedAt = h.sigterm.sentAt, h.sigterm.printedAt
	}
	quietPeriod := time.Duration(0)
	position := endOfSave
	if h.hasUnconfirmedSave() {
		quietPeriod, position = quietPeriodAfter(h.lastSaveWrite(), h.pauses())
	}
	if !gotSigterm && position == middleOfSave {
		// The writer may have crashed long before its launcher exited.
		quietPeriod += crashDetectionWindow
	}
	isRecent := now.Sub(h.changedAt) < quietPeriod
	wasInterrupted := gotSigterm || exit.IsKilled
	switch {
	case isRecent && position == middleOfSave:
		return Saving, reasonMoreFilesExpected
	case h.isBetweenRoutineWrites(now):
		return Saving, reasonBetweenRoutineWrites
	case h.hasJustDeletedSave(now):
		return Saving, reasonSaveDeleted
	case savedOnSigterm && h.committedAt.IsZero():
		return Finished, reasonWroteAfterSigterm
	case h.mayBeStalled(now, printedAt):
		return Unsure, reasonStalled
	case !isRecent:
		return Calm, reasonNoSavePending
	case position == endOfSave:
		return Calm, reasonLastFileWritten
	case !hasModel:
		return Calm, reasonNoModelWritten
	case wasInterrupted && h.wasOverwritingSave(printedAt):
		return Saving, reasonInterruptedOverwrite
	case !wasInterrupted && exit.EndedAt.Sub(exit.StartedAt) > maxCheapRerun:
		return Calm, reasonTooCostlyToRerun
	}
	return Unsure, reasonNoPrecedent
}

// lastSaveWrite returns the most recent write that may belong to a save. There must be one.
func (h *history) lastSaveWrite() fileWrite { return h.saveWrites[len(h.saveWrites)-1] }

// hasUnconfirmedSave reports whether the script has saved anything since it last declared a save complete.
func (h *history) hasUnconfirmedSave() bool {
	return len(h.saveWrites) > 0 && !h.confirmedAt.After(h.changedAt)
}

// isFinalSaveConfirmed reports whether the script declared its save complete and wrote nothing afterwards. A
// declaration that follows SIGTERM counts even if a file that is still open, such as a log, grew later.
func (h *history) isFinalSaveConfirmed(lastWriteAt time.Time) bool {
	if h.confirmedAt.After(h.modifiedAt) {
		return true
	}
	return h.sigterm != nil && h.confirmedAt.After(latest(lastWriteAt, h.sigterm.sentAt))
}

// wasSaveAbandonedOnSigterm reports whether SIGTERM arrived between two files of a save, and the command then
// failed without writing any more model files.
func (h *history) wasSaveAbandonedOnSigterm(exit CommandExit) bool {
	if h.sigterm == nil || !h.sigterm.isBetweenFiles || exit.HasExitCodeZero && !exit.GotSigint {
		return false
	}
	_, hasContinued := h.classifyWritesSince(h.sigterm.sentAt)
	return !hasContinued
}

// hasSavedOnSigint tells a save from the flushing of files that were open at the signal. A script that commits its
// saves must have written a model, because anything less would replace its last commit.
func (h *history) hasSavedOnSigint() bool {
	if _, hasModel := h.classifyWritesSince(h.sigterm.sentAt); !hasModel && !h.committedAt.IsZero() {
		return false
	}
	return len(h.sigterm.expectedSizes) == 0 || h.hasBegunWriteSinceSigterm("")
}

// hasBegunWriteSinceSigterm reports whether the command began to write a file after the signal. An empty path
// stands for any file.
func (h *history) hasBegunWriteSinceSigterm(path string) bool {
	return slices.ContainsFunc(slices.Concat(h.saveWrites, h.routineWrites), func(write fileWrite) bool {
		return (path == "" || write.path == path) && write.startedAt.After(h.sigterm.sentAt)
	})
}

// hasHandledSigterm reports whether the writes that followed SIGTERM came from a signal handler, rather than
// from a process that was about to die.
func (h *history) hasHandledSigterm(exit CommandExit, lastWriteAt time.Time) bool {
	survivedSignal := lastWriteAt.Sub(h.sigterm.sentAt) > sigtermExitDelay
	exitedCleanly := exit.HasExitCodeZero && len(h.sigterm.expectedSizes) == 0
	return survivedSignal || exitedCleanly
}

// wasOverwritingSave reports whether the command's last write replaced an existing file, and the command has
// printed nothing since. Later output would suggest that the save was over.
func (h *history) wasOverwritingSave(printedAt time.Time) bool {
	return printedAt.Before(h.changedAt) && h.lastSaveWrite().previousSize > 0
}

// mayBeStalled reports whether the command has stopped writing and printing, although earlier saves suggest
// that the current save has more files to come.
func (h *history) mayBeStalled(now, printedAt time.Time) bool {
	if !h.hasUnconfirmedSave() || printedAt.After(h.changedAt) {
		return false
	}
	quietPeriod, position := quietPeriodWithSlack(h.lastSaveWrite(), h.pauses(), maxSaveStall)
	return position == middleOfSave && now.Sub(h.changedAt) < quietPeriod
}

// isBetweenRoutineWrites reports whether a script that rewrites several small files in each step has written
// only some of them for the current step.
func (h *history) isBetweenRoutineWrites(now time.Time) bool {
	writes := h.routineWrites
	if len(writes) == 0 || h.confirmedAt.After(lastWriteEnd(writes)) {
		return false
	}
	quietPeriod, position := quietPeriodAfter(writes[len(writes)-1], pausesBetween(writes))
	return position == middleOfSave && now.Sub(lastWriteEnd(writes)) < quietPeriod
}

// hasJustDeletedSave reports whether the script recently deleted a large file and has saved nothing since.
func (h *history) hasJustDeletedSave(now time.Time) bool {
	isRecent := now.Sub(h.saveDeletedAt) < crashDetectionWindow/2
	return isRecent && h.saveDeletedAt.After(latest(lastWriteEnd(h.saveWrites), h.confirmedAt))
}

// classifyWritesSince inspects the files that were saved after the given time. isLarge is true if any of them
// is large. hasModel is true if any looks like model weights, by being large or having a known tensor format.
func (h *history) classifyWritesSince(since time.Time) (isLarge, hasModel bool) {
	for _, write := range h.saveWrites[max(0, len(h.saveWrites)-maxInspectedWrites):] {
		if write.endedAt.After(since) {
			isLarge = isLarge || write.size >= largeFileBytes
			hasModel = hasModel || isLarge || checkFormat(write.path) != formatUnknown
		}
	}
	return isLarge, hasModel
}

func lastWriteEnd(writes []fileWrite) time.Time {
	if len(writes) == 0 {
		return time.Time{}
	}
	return writes[len(writes)-1].endedAt
}

// isClearlySmaller reports whether size is more than 1% below the expected size. The tolerance is needed
// because successive saves of the same model differ slightly.
func isClearlySmaller(size, expected int64) bool { return size < expected-expected/100 }
