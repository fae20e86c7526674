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
	streamBytes = 256 << 10
	// It is one if the command still prints so long after opening it.
	streamAge = 15 * time.Second
	// After this time, so is a file of any size that has stopped growing fast, such as a database.
	longestSave = 10 * time.Minute
	// A file that has shrunk or gone is in doubt for this long. torchrun outlives a dead worker by up to 30 seconds.
	longestDoubt = time.Minute
	// A smaller file often shrinks by design, as a status file does.
	smallestSave = 512
	// A process that does not handle SIGTERM writes nothing later than this.
	diesWithin = 200 * time.Millisecond
	// A later failure just after a first save is taken for a bug that follows it, because a fallback would repeat all the work.
	cheapToRepeat = 15 * time.Minute
	// The number of the newest files whose formats are checked.
	maxChecked = 32
)

// End describes how a command has ended.
type End struct {
	Began, At    time.Time
	HasSucceeded bool
	// IsKilled is true after a signal other than the agent's SIGTERM.
	IsKilled bool
	// IsOrderly is true after the exit code 0, also one that follows SIGTERM.
	IsOrderly bool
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
type termination struct {
	at, printedAt time.Time
	// isBetweenFiles: a save of a model had more files to write.
	isBetweenFiles bool
	// unfinished has the usual size of each file that was being written.
	unfinished map[string]int64
	opened     map[string]*openFile
}

func (h *history) terminate(now time.Time) {
	h.term = &termination{at: now, printedAt: h.PrintedAt(), unfinished: map[string]int64{}, opened: map[string]*openFile{}}
	if _, hasModel := h.weighSince(h.changedAt.Add(-usualRest)); hasModel && !h.settledAt.After(h.changedAt) {
		rest, position := restAfter(h.saves[len(h.saves)-1], h.pauses())
		h.term.isBetweenFiles = position == inMiddle && now.Sub(h.changedAt) < rest
	}
	for _, path := range h.beingWritten(now) {
		h.term.unfinished[path], h.term.opened[path] = h.open[path].replaced.size, h.open[path]
		if own := h.series[SeriesOf(path)]; own != nil {
			h.term.unfinished[path] = own.newestSize
		}
	}
}

func (h *history) estimate(end *End, now time.Time) Estimate {
	partial := h.beingWritten(now)
	if end != nil {
		now = latest(end.At, h.changedAt)
	}
	isLarge, hasModel := h.weighSince(h.changedAt.Add(-usualRest))
	estimate := Estimate{QuietMs: min(now.Sub(h.changedAt), time.Hour).Milliseconds(), IsLarge: isLarge}
	if end != nil && end.HasSucceeded {
		estimate.Phase = Finished
		return estimate
	}
	partial = slices.Concat(partial, h.cutOff(h.saves, end, now), h.cutOff(h.routine, end, now), h.cutByTerm(now))
	for _, path := range partial {
		estimate.IsLarge = estimate.IsLarge || versionOf(path).size >= largeBytes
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
	if len(h.saves) == 0 || h.settledAt.After(h.changedAt) {
		return Calm
	}
	rest, position := restAfter(h.saves[len(h.saves)-1], h.pauses())
	if longest, isRestless := restlessPause(h.saves); isRestless && position == unseen {
		rest, position = longest/2, atEnd
	}
	switch {
	case now.Sub(h.changedAt) < rest || h.mayBeStalled(now, h.PrintedAt()):
		return Saving
	case position == atEnd:
		return Calm
	}
	return Unsure
}

// phaseAtEnd judges a command that has not succeeded, and has left no half-written file.
func (h *history) phaseAtEnd(end End, now time.Time, hasModel bool) Phase {
	lastAt := latest(h.changedAt, endOfLast(h.routine))
	if h.settledAt.After(h.modifiedAt) || h.term != nil && h.settledAt.After(latest(lastAt, h.term.at)) {
		return Finished
	}
	if h.term != nil && h.term.isBetweenFiles && !end.IsOrderly {
		if _, hasGoneOn := h.weighSince(h.term.at); !hasGoneOn { // Another process may write a summary on SIGTERM.
			return Saving
		}
	}
	printedAt := h.PrintedAt()
	if h.term != nil && !lastAt.After(h.term.at) {
		now, printedAt = h.term.at, h.term.printedAt
	}
	hasSavedOnTerm := h.term != nil && !end.IsKilled && lastAt.After(h.term.at)
	if hasSavedOnTerm && (lastAt.Sub(h.term.at) > diesWithin || end.IsOrderly && len(h.term.unfinished) == 0) {
		return Finished
	}
	rest, position := time.Duration(0), atEnd
	if len(h.saves) > 0 && !h.settledAt.After(h.changedAt) {
		rest, position = restAfter(h.saves[len(h.saves)-1], h.pauses())
	}
	if h.term == nil && position == inMiddle {
		rest += longestDoubt
	}
	isRecent := now.Sub(h.changedAt) < rest
	switch {
	case isRecent && position == inMiddle || h.isInRoutineSave(now) || h.isCleared(now):
		return Saving
	case hasSavedOnTerm && h.committedAt.IsZero():
		return Finished
	case h.mayBeStalled(now, printedAt):
		return Unsure
	case !isRecent || position == atEnd || !hasModel:
		return Calm
	case (h.term != nil || end.IsKilled) && printedAt.Before(h.changedAt) && h.saves[len(h.saves)-1].replaced > 0:
		return Saving // A mix with the save before would load without an error, so no fallback would follow.
	case h.term == nil && !end.IsKilled && end.At.Sub(end.Began) > cheapToRepeat:
		return Calm
	}
	return Unsure
}

// mayBeStalled reports whether a command has fallen silent after a file that earlier saves followed with others.
func (h *history) mayBeStalled(now, printedAt time.Time) bool {
	if len(h.saves) == 0 || h.settledAt.After(h.changedAt) || printedAt.After(h.changedAt) {
		return false
	}
	rest, position := restWithSlack(h.saves[len(h.saves)-1], h.pauses(), longestStall)
	return position == inMiddle && now.Sub(h.changedAt) < rest
}

// beingWritten returns the open files that are no streams.
func (h *history) beingWritten(now time.Time) (paths []string) {
	for path, file := range h.open {
		// A hard link and an overflow leave no event of a close.
		if failure := leaseError(path); (failure == 0 || failure == syscall.ENOENT) && now.Sub(file.last) > usualRest {
			h.closed(path, now)
		} else if !h.isStream(path, file, now) && !h.committedAt.After(file.first) {
			paths = append(paths, path)
		}
	}
	return paths
}

// isStream reports whether a file stays open by design, like a log.
func (h *history) isStream(path string, file *openFile, now time.Time) bool {
	if now.Sub(file.first) < routineGap {
		return false
	}
	size := versionOf(path).size
	isSlow := (size-file.kept)/int64(file.beats) < streamBytes
	if now.Sub(file.first) > longestSave && (isSlow || now.Sub(file.last) > longestDoubt) {
		return true
	}
	// A file that earlier saves have written whole is no log, however slowly it grows now.
	if own := h.series[SeriesOf(path)]; own != nil && own.newestSize > 0 && (file.kept == 0 || own.count > 1 && !own.isRegular()) {
		return false
	}
	hasOutlivedSave := len(h.saves) > 0 && h.saves[len(h.saves)-1].began.Sub(file.first) > routineGap
	printedAt := h.PrintedAt()
	if h.term != nil {
		printedAt = h.term.printedAt
	}
	hasLasted := file.isRegular() || hasOutlivedSave || printedAt.Sub(file.first) > streamAge
	isRefilled := file.replaced.size >= largeBytes && isShorter(size, file.replaced.size) && now.Sub(file.first) < longestDoubt
	return isSlow && hasLasted && !isRefilled && endOf(path) == unknown
}

// cutOff returns the newest files that a dead writer seems to have left.
func (h *history) cutOff(writes []write, end *End, now time.Time) (paths []string) {
	seen := map[string]bool{}
	for _, done := range slices.Backward(writes[max(0, len(writes)-maxChecked):]) {
		if done.ended.Before(h.settledAt) || endOfLast(writes).Sub(done.ended) > longestDoubt {
			break
		}
		if _, exists := h.versions[done.path]; seen[done.path] || !exists || h.open[done.path] != nil {
			continue
		}
		seen[done.path] = true
		isFromHandler := h.term != nil && done.began.Sub(h.term.at) > diesWithin
		isSuspect := done.size == 0 || done.replaced >= largeBytes && !isFromHandler || end != nil && end.IsKilled && done.replaced >= smallestSave
		hasShrunk := isSuspect && isShorter(done.size, done.replaced)
		if hasShrunk && now.Sub(done.ended) < longestDoubt || IsTruncated(done.path) {
			paths = append(paths, done.path)
		}
	}
	return paths
}

// cutByTerm returns the files that were open at SIGTERM, unless their writers seem to have finished them.
func (h *history) cutByTerm(now time.Time) []string {
	if h.term == nil || h.settledAt.After(h.term.at) {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(maps.Keys(h.term.unfinished)), func(path string) bool {
		current, usual, file := versionOf(path), h.term.unfinished[path], h.term.opened[path]
		switch {
		case current.changedAt.IsZero():
			return true
		case usual > 0 && file.kept == 0 && !h.isStream(path, file, now):
			return !isShorter(current.size, usual) && h.modifiedAt.After(h.term.at)
		}
		// A new small file is more often a log than a save.
		isAlone := !slices.ContainsFunc(h.saves, func(other write) bool { return other.path != path && file.first.Sub(other.ended).Abs() < usualRest })
		isLog := current.size-file.kept < streamBytes && (isAlone || file.kept > 0 || h.changedAt.After(h.term.at))
		return isLog || h.isStream(path, file, now) || current.changedAt.Sub(h.term.at) > diesWithin
	})
}

// isInRoutineSave reports whether a script that rewrites several small files in each step has only got through some.
func (h *history) isInRoutineSave(now time.Time) bool {
	if len(h.routine) == 0 || h.settledAt.After(endOfLast(h.routine)) {
		return false
	}
	rest, position := restAfter(h.routine[len(h.routine)-1], pausesOf(h.routine))
	return position == inMiddle && now.Sub(endOfLast(h.routine)) < rest
}

// isCleared reports whether a script has deleted its save, and may be about to write the next one.
func (h *history) isCleared(now time.Time) bool {
	return now.Sub(h.clearedAt) < longestDoubt/2 && h.clearedAt.After(latest(endOfLast(h.saves), h.settledAt))
}

// weighSince reports whether the newest writes include a large file, and whether they include that or a file of tensors.
func (h *history) weighSince(since time.Time) (isLarge, hasModel bool) {
	for _, done := range h.saves[max(0, len(h.saves)-maxChecked):] {
		if done.ended.After(since) {
			isLarge = isLarge || done.size >= largeBytes
			hasModel = hasModel || isLarge || endOf(done.path) != unknown
		}
	}
	return isLarge, hasModel
}

func endOfLast(writes []write) time.Time {
	if len(writes) == 0 {
		return time.Time{}
	}
	return writes[len(writes)-1].ended
}

// isShorter allows for saves of one model, which differ a little in size.
func isShorter(size, usual int64) bool { return size < usual-usual/100 }
