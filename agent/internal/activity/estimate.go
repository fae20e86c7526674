package activity

import (
	"maps"
	"slices"
	"syscall"
	"time"
)

// Phase is the estimate for one instant.
type Phase string

const (
	// Calm means that no save is under way.
	Calm Phase = "calm"
	// Unsure means that a save may be complete, and no earlier one tells.
	Unsure Phase = "unsure"
	// Saving means that a save is under way, or was when the command ended.
	Saving Phase = "saving"
	// Finished means that the command has ended with its files as it wants them.
	Finished Phase = "finished"
)

const (
	// An open file that grows by less in each beat may be a log.
	maxLogBytesPerBurst = 256 << 10
	// It is one if the command still prints so long after opening it.
	minLogAge = 15 * time.Second
	// After this time, so is a file of any size that has stopped growing fast, such as a database.
	maxSaveDuration = 10 * time.Minute
	// A file that has shrunk or gone is in doubt for this long. torchrun outlives a dead worker by up to 30 seconds.
	crashDetectionWindow = time.Minute
	// A smaller file often shrinks by design, as a status file does.
	minSaveBytes = 512
	// A process that does not handle SIGTERM writes nothing later than this.
	sigtermExitDelay = 200 * time.Millisecond
	// A later failure just after a first save is taken for a bug that follows it, because a fallback would repeat all the work.
	maxCheapRerun = 15 * time.Minute
	// The number of the newest files whose formats are checked.
	maxInspectedWrites = 32
)

// End describes how a command has ended.
type CommandExit struct {
	StartedAt, EndedAt    time.Time
	HasSucceeded bool
	// IsKilled is true after a signal other than the agent's SIGTERM.
	IsKilled bool
	// IsOrderly is true after the exit code 0, also one that follows SIGTERM.
	HasExitCodeZero bool
}

// Estimate describes a worker's files at one instant.
type Estimate struct {
	Phase Phase `json:"phase"`
	// QuietMs is the time since the last write that may belong to a save.
	QuietMs int64 `json:"quietMs"`
	// IsLarge is true if that save has large files.
	IsLarge bool `json:"isLarge"`
	// Events counts all changes.
	Events int64 `json:"events"`
	// Partial has the paths of the files that look half-written.
	Partial []string `json:"-"`
}

// termination is the state just before SIGTERM.
type sigtermState struct {
	sentAt, printedAt time.Time
	// isBetweenFiles: a save of a model had more files to write.
	isBetweenFiles bool
	// unfinished has the usual size of each file that was being written.
	expectedSizes map[string]int64
	openFiles     map[string]*openFile
}

func (h *history) recordSigterm(now time.Time) {
	h.sigterm = &sigtermState{sentAt: now, printedAt: h.PrintedAt(), expectedSizes: map[string]int64{}, openFiles: map[string]*openFile{}}
	if _, hasModel := h.classifyWritesSince(h.changedAt.Add(-defaultQuietPeriod)); hasModel && !h.confirmedAt.After(h.changedAt) {
		quietPeriod, position := quietPeriodAfter(h.saveWrites[len(h.saveWrites)-1], h.pauses())
		h.sigterm.isBetweenFiles = position == middleOfSave && now.Sub(h.changedAt) < quietPeriod
	}
	for _, path := range h.filesBeingSaved(now) {
		h.sigterm.expectedSizes[path], h.sigterm.openFiles[path] = h.open[path].baseline.size, h.open[path]
		if series := h.series[SeriesOf(path)]; series != nil {
			h.sigterm.expectedSizes[path] = series.newestSize
		}
	}
}

func (h *history) estimate(end *CommandExit, now time.Time) Estimate {
	partial := h.filesBeingSaved(now)
	if end != nil {
		now = latest(end.EndedAt, h.changedAt)
	}
	isLarge, hasModel := h.classifyWritesSince(h.changedAt.Add(-defaultQuietPeriod))
	estimate := Estimate{QuietMs: min(now.Sub(h.changedAt), time.Hour).Milliseconds(), IsLarge: isLarge}
	if end != nil && end.HasSucceeded {
		estimate.Phase = Finished
		return estimate
	}
	partial = slices.Concat(partial, h.damagedFiles(h.saveWrites, end, now), h.damagedFiles(h.routineWrites, end, now), h.filesInterruptedBySigterm(now))
	for _, path := range partial {
		estimate.IsLarge = estimate.IsLarge || statVersion(path).size >= largeFileBytes
	}
	slices.Sort(partial)
	switch estimate.Partial = slices.Compact(partial); {
	case len(partial) > 0:
		estimate.Phase = Saving
	case end == nil:
		estimate.Phase = h.phaseAt(now)
	default:
		estimate.Phase = h.phaseAtEnd(*end, now, hasModel)
	}
	return estimate
}

// phaseAt judges a running command that has no half-written file.
func (h *history) phaseAt(now time.Time) Phase {
	if h.isInRoutineSave(now) || h.isCleared(now) {
		return Saving
	}
	if len(h.saveWrites) == 0 || h.confirmedAt.After(h.changedAt) {
		return Calm
	}
	quietPeriod, position := quietPeriodAfter(h.saveWrites[len(h.saveWrites)-1], h.pauses())
	if longest, isRestless := detectContinuousWriter(h.saveWrites); isRestless && position == unknownPosition {
		quietPeriod, position = longest/2, endOfSave
	}
	switch {
	case now.Sub(h.changedAt) < quietPeriod || h.mayBeStalled(now, h.PrintedAt()):
		return Saving
	case position == endOfSave:
		return Calm
	}
	return Unsure
}

// phaseAtEnd judges a command that has not succeeded, and has left no half-written file.
func (h *history) phaseAtEnd(end CommandExit, now time.Time, hasModel bool) Phase {
	lastAt := latest(h.changedAt, lastWriteEnd(h.routineWrites))
	if h.confirmedAt.After(h.modifiedAt) || h.sigterm != nil && h.confirmedAt.After(latest(lastAt, h.sigterm.sentAt)) {
		return Finished
	}
	if h.sigterm != nil && h.sigterm.isBetweenFiles && !end.HasExitCodeZero {
		if _, hasGoneOn := h.classifyWritesSince(h.sigterm.sentAt); !hasGoneOn { // Another process may write a summary on SIGTERM.
			return Saving
		}
	}
	printedAt := h.PrintedAt()
	if h.sigterm != nil && !lastAt.After(h.sigterm.sentAt) {
		now, printedAt = h.sigterm.sentAt, h.sigterm.printedAt
	}
	hasSavedOnTerm := h.sigterm != nil && !end.IsKilled && lastAt.After(h.sigterm.sentAt)
	if hasSavedOnTerm && (lastAt.Sub(h.sigterm.sentAt) > sigtermExitDelay || end.HasExitCodeZero && len(h.sigterm.expectedSizes) == 0) {
		return Finished
	}
	quietPeriod, position := time.Duration(0), endOfSave
	if len(h.saveWrites) > 0 && !h.confirmedAt.After(h.changedAt) {
		quietPeriod, position = quietPeriodAfter(h.saveWrites[len(h.saveWrites)-1], h.pauses())
	}
	if h.sigterm == nil && position == middleOfSave {
		quietPeriod += crashDetectionWindow
	}
	isRecent := now.Sub(h.changedAt) < quietPeriod
	switch {
	case isRecent && position == middleOfSave || h.isInRoutineSave(now) || h.isCleared(now):
		return Saving
	case hasSavedOnTerm && h.committedAt.IsZero():
		return Finished
	case h.mayBeStalled(now, printedAt):
		return Unsure
	case !isRecent || position == endOfSave || !hasModel:
		return Calm
	case (h.sigterm != nil || end.IsKilled) && printedAt.Before(h.changedAt) && h.saveWrites[len(h.saveWrites)-1].previousSize > 0:
		return Saving // A mix with the save before would load without an error, so no fallback would follow.
	case h.sigterm == nil && !end.IsKilled && end.EndedAt.Sub(end.StartedAt) > maxCheapRerun:
		return Calm
	}
	return Unsure
}

// mayBeStalled reports whether a command has fallen silent after a file that earlier saves followed with others.
func (h *history) mayBeStalled(now, printedAt time.Time) bool {
	if len(h.saveWrites) == 0 || h.confirmedAt.After(h.changedAt) || printedAt.After(h.changedAt) {
		return false
	}
	quietPeriod, position := quietPeriodWithSlack(h.saveWrites[len(h.saveWrites)-1], h.pauses(), maxSaveStall)
	return position == middleOfSave && now.Sub(h.changedAt) < quietPeriod
}

// beingWritten returns the open files that are no streams.
func (h *history) filesBeingSaved(now time.Time) (paths []string) {
	for path, file := range h.open {
		// A hard link and an overflow leave no event of a close.
		if failure := tryReadLease(path); (failure == 0 || failure == syscall.ENOENT) && now.Sub(file.lastBurstAt) > defaultQuietPeriod {
			h.recordClose(path, now)
		} else if !h.isLogLike(path, file, now) && !h.committedAt.After(file.firstBurstAt) {
			paths = append(paths, path)
		}
	}
	return paths
}

// isStream reports whether a file stays open by design, like a log.
func (h *history) isLogLike(path string, file *openFile, now time.Time) bool {
	if now.Sub(file.firstBurstAt) < maxRoutineGap {
		return false
	}
	size := statVersion(path).size
	isSlow := (size-file.appendOffset)/int64(file.bursts) < maxLogBytesPerBurst
	if now.Sub(file.firstBurstAt) > maxSaveDuration && (isSlow || now.Sub(file.lastBurstAt) > crashDetectionWindow) {
		return true
	}
	// A file that earlier saves have written whole is no log, however slowly it grows now.
	if series := h.series[SeriesOf(path)]; series != nil && series.newestSize > 0 && (file.appendOffset == 0 || series.writeCount > 1 && !series.isSteady()) {
		return false
	}
	hasOutlivedSave := len(h.saveWrites) > 0 && h.saveWrites[len(h.saveWrites)-1].startedAt.Sub(file.firstBurstAt) > maxRoutineGap
	printedAt := h.PrintedAt()
	if h.sigterm != nil {
		printedAt = h.sigterm.printedAt
	}
	hasLasted := file.isSteady() || hasOutlivedSave || printedAt.Sub(file.firstBurstAt) > minLogAge
	isRefilled := file.baseline.size >= largeFileBytes && isClearlySmaller(size, file.baseline.size) && now.Sub(file.firstBurstAt) < crashDetectionWindow
	return isSlow && hasLasted && !isRefilled && checkFormat(path) == formatUnknown
}

// cutOff returns the newest files that a dead writer seems to have left.
func (h *history) damagedFiles(writes []fileWrite, end *CommandExit, now time.Time) (paths []string) {
	seen := map[string]bool{}
	for _, write := range slices.Backward(writes[max(0, len(writes)-maxInspectedWrites):]) {
		if write.endedAt.Before(h.confirmedAt) || lastWriteEnd(writes).Sub(write.endedAt) > crashDetectionWindow {
			break
		}
		if _, exists := h.versions[write.path]; seen[write.path] || !exists || h.open[write.path] != nil {
			continue
		}
		seen[write.path] = true
		isFromHandler := h.sigterm != nil && write.startedAt.Sub(h.sigterm.sentAt) > sigtermExitDelay
		isSuspect := write.size == 0 || write.previousSize >= largeFileBytes && !isFromHandler || end != nil && end.IsKilled && write.previousSize >= minSaveBytes
		hasShrunk := isSuspect && isClearlySmaller(write.size, write.previousSize)
		if hasShrunk && now.Sub(write.endedAt) < crashDetectionWindow || IsTruncated(write.path) {
			paths = append(paths, write.path)
		}
	}
	return paths
}

// cutByTerm returns the files that were open at SIGTERM, unless their writers seem to have finished them.
func (h *history) filesInterruptedBySigterm(now time.Time) []string {
	if h.sigterm == nil || h.confirmedAt.After(h.sigterm.sentAt) {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(maps.Keys(h.sigterm.expectedSizes)), func(path string) bool {
		current, usual, file := statVersion(path), h.sigterm.expectedSizes[path], h.sigterm.openFiles[path]
		switch {
		case current.changedAt.IsZero():
			return true
		case usual > 0 && file.appendOffset == 0 && !h.isLogLike(path, file, now):
			return !isClearlySmaller(current.size, usual) && h.modifiedAt.After(h.sigterm.sentAt)
		}
		// A new small file is more often a log than a save.
		isAlone := !slices.ContainsFunc(h.saveWrites, func(other fileWrite) bool { return other.path != path && file.firstBurstAt.Sub(other.endedAt).Abs() < defaultQuietPeriod })
		isLog := current.size-file.appendOffset < maxLogBytesPerBurst && (isAlone || file.appendOffset > 0 || h.changedAt.After(h.sigterm.sentAt))
		return isLog || h.isLogLike(path, file, now) || current.changedAt.Sub(h.sigterm.sentAt) > sigtermExitDelay
	})
}

// isInRoutineSave reports whether a script that rewrites several small files in each step has only got through some.
func (h *history) isInRoutineSave(now time.Time) bool {
	if len(h.routineWrites) == 0 || h.confirmedAt.After(lastWriteEnd(h.routineWrites)) {
		return false
	}
	quietPeriod, position := quietPeriodAfter(h.routineWrites[len(h.routineWrites)-1], pausesBetween(h.routineWrites))
	return position == middleOfSave && now.Sub(lastWriteEnd(h.routineWrites)) < quietPeriod
}

// isCleared reports whether a script has deleted its save, and may be about to write the next one.
func (h *history) isCleared(now time.Time) bool {
	return now.Sub(h.saveDeletedAt) < crashDetectionWindow/2 && h.saveDeletedAt.After(latest(lastWriteEnd(h.saveWrites), h.confirmedAt))
}

// weighSince reports whether the newest writes include a large file, and whether they include that or a file of tensors.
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

// isShorter allows for saves of one model, which differ a little in size.
func isClearlySmaller(size, expected int64) bool { return size < expected-expected/100 }
