package activity

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// largeFileBytes is the minimum size of a "large" file, which is assumed to hold saved state rather than
	// a status update.
	largeFileBytes = 1 << 20
	// minBurstGap groups writes into bursts: writes within this time of a burst's start belong to that burst.
	minBurstGap = 200 * time.Millisecond

	// Small files that are written at a steady rate, such as a status file or rows of results, are called
	// routine and do not count as saves. A series of files (see SeriesOf) becomes routine after
	// minRoutineBursts bursts of writes that span at least minRoutineDuration, with no gap longer than
	// maxRoutineGap.
	minRoutineBursts   = 4
	minRoutineDuration = 3 * time.Second
	maxRoutineGap      = 1500 * time.Millisecond

	maxRememberedWrites = 1024
	maxReportedSeries   = 64
)

var digitsPattern = regexp.MustCompile(`\d+`)

// SeriesOf replaces each number in a path with N, so that the corresponding files of all steps and ranks
// share one name. For example, step-10/rank0.pt belongs to the series step-N/rankN.pt.
func SeriesOf(path string) string { return digitsPattern.ReplaceAllString(path, "N") }

// fileVersion is a file's metadata at one point in time. The zero value stands for a missing file.
type fileVersion struct {
	size      int64
	changedAt time.Time
	isLink    bool
	// wasFoundByScan is true if the file was discovered by scanning a new folder, in which case its inotify
	// events may still arrive.
	wasFoundByScan bool
	// shrunkFrom and measuredAt are set if a rewrite left the file smaller than it was before.
	shrunkFrom sizeBaseline
	measuredAt time.Time
}

// sizeBaseline is the size that a file had before a rewrite, and is expected to reach again. since is the
// start of the first rewrite that has not reached this size.
type sizeBaseline struct {
	size  int64
	since time.Time
}

// baselineForRewrite returns the size that the file is expected to reach when this version is overwritten.
//
// Normally that is v.size. However, inotify events arrive late, so v.size may have been measured after the
// next write had already truncated the file. Such a low baseline would make any half-written file look
// complete. The size from before the file shrank is therefore used if the next write follows within maxGap.
// That older size expires after maxAge, because the file may really have shrunk.
func (v fileVersion) baselineForRewrite(now time.Time) sizeBaseline {
	var maxGap, maxAge time.Duration
	switch wasLarge, isEmpty := v.shrunkFrom.size >= largeFileBytes, v.size == 0; {
	case wasLarge && isEmpty:
		// A truncation changes the size at once, but its event is delayed until the disk has freed the
		// blocks.
		maxGap, maxAge = crashDetectionWindow, maxSaveDuration
	case wasLarge:
		maxGap, maxAge = shortQuietPeriod, maxSaveDuration
	case isEmpty:
		// A small file is only suspicious when it is empty, because it may shrink by design.
		maxGap, maxAge = defaultQuietPeriod, crashDetectionWindow
	}
	if now.Sub(v.measuredAt) < maxGap && now.Sub(v.shrunkFrom.since) < maxAge {
		return v.shrunkFrom
	}
	return sizeBaseline{v.size, now}
}

func statVersion(path string) fileVersion {
	info, err := os.Lstat(path)
	if err != nil {
		return fileVersion{}
	}
	return fileVersion{
		size:      info.Size(),
		changedAt: time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix()),
		isLink:    !info.Mode().IsRegular(),
	}
}

// fileWrite records one completed write: the period during which a file was open for writing, or the moment
// when an entry was created or renamed.
type fileWrite struct {
	path, series       string
	startedAt, endedAt time.Time
	// printedAt is when the command last printed output before this write.
	printedAt time.Time
	size      int64
	// previousSize is the size of the file that this write replaced.
	previousSize int64
}

// burstCounter counts bursts of writes, to recognize files that are written at a steady rate.
type burstCounter struct {
	firstBurstAt, lastBurstAt time.Time
	bursts                    int
}

func (c *burstCounter) countWrite(now time.Time) {
	if c.bursts == 0 {
		c.firstBurstAt = now
	}
	if now.Sub(c.lastBurstAt) >= minBurstGap {
		c.lastBurstAt, c.bursts = now, c.bursts+1
	}
}

// isSteady reports whether writes have come often enough, and for long enough, to count as routine.
func (c *burstCounter) isSteady() bool {
	return c.bursts >= minRoutineBursts && c.lastBurstAt.Sub(c.firstBurstAt) >= minRoutineDuration
}

// openFile tracks a file that a process has open for writing.
type openFile struct {
	burstCounter
	modifiedAt time.Time
	baseline   sizeBaseline
	// appendOffset is the file's size before the writer began to append. It is 0 for any other kind of write.
	appendOffset int64
	// wasJustCreated is true if a rename or a first write has only just set the file up, so that it continues no save.
	wasJustCreated bool
}

// seriesStats summarizes the writes to files whose paths differ only in their numbers. See SeriesOf.
type seriesStats struct {
	burstCounter
	firstWriteAt time.Time
	writeCount   int
	newestPath   string
	newestSize   int64
}

// history records what a command has written during one attempt. All estimates are computed from it.
type history struct {
	Options
	// earlierPauses carries over what previous attempts have shown about the timing of the script's saves.
	earlierPauses []writePause
	versions      map[string]fileVersion
	open          map[string]*openFile
	series        map[string]*seriesStats
	// saveWrites holds the recent writes that may belong to a save. routineWrites holds the recent writes to
	// small, steadily updated files, such as a status file. Both are ordered by end time.
	saveWrites, routineWrites []fileWrite
	// changedAt is when a file of a save was last written or removed.
	changedAt time.Time
	// saveDeletedAt is when a large file was last removed while no save was under way.
	saveDeletedAt time.Time
	// modifiedAt is when any tracked file was last written, including logs.
	modifiedAt       time.Time
	lastLargeWriteAt time.Time
	// confirmedAt is when the script last declared a save complete.
	confirmedAt time.Time
	// committedAt is when the script last requested a snapshot, for example by running dekuper-commit.
	committedAt time.Time
	// sigterm is nil until the command is sent SIGTERM.
	sigterm *sigtermState
	// saveFolders is the set of folders below the home and temporary folders that have received a large file.
	saveFolders map[string]bool
	// savesOutsideTmp is true once the command has saved something outside the temporary folder.
	savesOutsideTmp bool
	// savesToCheckpoint is true once the command has written to the checkpoint folder.
	savesToCheckpoint bool
}

func newHistory(options Options) *history {
	h := &history{Options: options, versions: map[string]fileVersion{}}
	h.reset()
	return h
}

func (h *history) reset() {
	h.open = map[string]*openFile{}
	h.series = map[string]*seriesStats{}
	h.saveWrites = nil
	h.routineWrites = nil
	h.changedAt, h.saveDeletedAt = time.Time{}, time.Time{}
	h.saveFolders, h.savesOutsideTmp, h.savesToCheckpoint = map[string]bool{}, false, false
}

// recordModify handles the creation of a file or a write to it. The file counts as open until recordClose.
func (h *history) recordModify(path string, now time.Time) {
	file := h.open[path]
	if file == nil {
		if !h.mayBelongToSave(path) {
			return
		}
		before := h.versions[path]
		current := statVersion(path)
		isAlreadyRecorded := before.wasFoundByScan && before.changedAt.Equal(current.changedAt) &&
			before.size == current.size
		if isAlreadyRecorded || len(h.open) >= maxTrackedPaths {
			return
		}
		if current.isLink {
			h.recordWrite(fileWrite{path: path, startedAt: now, endedAt: now})
			return
		}
		file = &openFile{baseline: before.baselineForRewrite(now), wasJustCreated: h.hasJustCreated(path, now)}
		if current.size >= file.baseline.size {
			file.appendOffset = before.size
		}
		h.open[path] = file
	}
	file.countWrite(now)
	file.modifiedAt, h.modifiedAt = now, now
}

// hasJustCreated reports whether the command wrote this file a moment ago, and none of its series before that. Scripts
// set up a log in this way before they open it for good.
func (h *history) hasJustCreated(path string, now time.Time) bool {
	series := h.series[SeriesOf(path)]
	recent := h.saveWrites[max(0, len(h.saveWrites)-maxInspectedWrites):]
	return series != nil && now.Sub(series.firstWriteAt) < maxRoutineGap &&
		slices.ContainsFunc(recent, func(write fileWrite) bool { return write.path == path })
}

// recordClose handles a writer closing a file, and records the completed write unless the file is a log.
func (h *history) recordClose(path string, now time.Time) {
	file := h.open[path]
	if file == nil {
		return
	}
	current := statVersion(path)
	if isClearlySmaller(current.size, file.baseline.size) {
		current.shrunkFrom, current.measuredAt = file.baseline, now
	}
	if len(h.versions) >= maxTrackedPaths {
		clear(h.versions)
	}
	h.versions[path] = current
	delete(h.open, path)
	if h.isLogLike(path, file, now) {
		return
	}
	// The file is already gone, so it was temporary. If it was renamed, recordRename records the write.
	if current.changedAt.IsZero() {
		return
	}
	// Events arrive late, so the file's own change time is the better measure of when the write ended.
	ended := earliest(now, current.changedAt)
	// File timestamps come from a coarse clock, so a write just after SIGTERM can appear to precede the
	// signal. Correct the time in that case.
	if h.sigterm != nil && file.modifiedAt.After(h.sigterm.sentAt) {
		ended = latest(ended, h.sigterm.sentAt.Add(time.Nanosecond))
	}
	h.recordWrite(
		fileWrite{
			path:         path,
			startedAt:    earliest(file.firstBurstAt, ended),
			endedAt:      ended,
			size:         current.size,
			previousSize: file.baseline.size,
		},
	)
}

// recordRename handles a file that was moved to path.
func (h *history) recordRename(path string, now time.Time) {
	h.recordArrival(path, now)
	if file := h.open[path]; file != nil {
		file.wasJustCreated = true
	}
}

// recordArrival handles a file that has appeared at path with its content.
func (h *history) recordArrival(path string, now time.Time) {
	if !h.mayBelongToSave(path) {
		return
	}
	if before := h.versions[path]; !before.wasFoundByScan {
		// A renamed file is complete whatever its size, so it is not compared with the file that it replaces.
		delete(h.versions, path)
	}
	h.recordModify(path, now)
	if tryReadLease(path) != syscall.EAGAIN {
		h.recordClose(path, now)
	}
}

// recordScannedFile handles a file that already existed in a new folder when the folder's watch was added.
func (h *history) recordScannedFile(path string, now time.Time) {
	h.recordArrival(path, now)
	if current, isClosed := h.versions[path]; isClosed {
		current.wasFoundByScan = true
		h.versions[path] = current
	}
}

func (h *history) recordNewFolder(path string, isRenamed bool, now time.Time) {
	// The inotify event arrives late, whereas the times of file writes are exact. Backdate the folder's
	// creation so that it sorts before the writes to its files.
	if !isRenamed {
		now = latest(now.Add(-eventReadInterval), h.changedAt)
	}
	h.recordWrite(fileWrite{path: path, startedAt: now, endedAt: now})
}

// recordRemove handles a file that was deleted or moved away. Removing a large file counts as part of a save.
func (h *history) recordRemove(path string, now time.Time) {
	if h.versions[path].size >= largeFileBytes && h.mayBelongToSave(path) {
		if now.Sub(h.changedAt) > defaultQuietPeriod {
			h.saveDeletedAt = now
		}
		h.changedAt = now
	}
	delete(h.versions, path)
	delete(h.open, path)
}

// recordWrite classifies a completed write as part of a save, or as routine, like a status file's update.
//
// Writes are grouped by series (see SeriesOf), and at first all count as saves. A series whose files prove to
// be small and steadily written becomes routine, and its earlier writes are removed from saveWrites. Writing
// a large file makes the series count as a save again.
func (h *history) recordWrite(write fileWrite) {
	if !h.mayBelongToSave(write.path) {
		return
	}
	h.learnWhereSavesGo(write)
	write.series = SeriesOf(write.path)
	write.printedAt = h.PrintedAt()
	fileSeries := h.series[write.series]
	if fileSeries == nil {
		fileSeries = &seriesStats{firstWriteAt: write.endedAt}
		if len(h.series) < maxTrackedPaths {
			h.series[write.series] = fileSeries
		}
	}
	fileSeries.writeCount++
	fileSeries.newestPath = write.path
	fileSeries.newestSize = write.size
	wasRoutine := fileSeries.isSteady()
	followsLongGap := !wasRoutine && write.endedAt.Sub(fileSeries.lastBurstAt) > maxRoutineGap
	if write.size >= largeFileBytes || followsLongGap {
		fileSeries.burstCounter = burstCounter{}
	}
	if write.size >= largeFileBytes {
		h.lastLargeWriteAt = write.endedAt
	} else if !wasRoutine && fileSeries.bursts > 0 && !h.lastLargeWriteAt.Before(fileSeries.lastBurstAt) {
		// A small file that is written along with each large file belongs to the save. Do not count a new
		// burst, or the small file could be classified as routine.
		fileSeries.lastBurstAt = write.endedAt
	}
	fileSeries.countWrite(write.endedAt)
	if fileSeries.isSteady() {
		h.routineWrites = insertByEndTime(h.routineWrites, write)
		if !wasRoutine {
			h.saveWrites = slices.DeleteFunc(h.saveWrites, func(other fileWrite) bool {
				return other.series == write.series
			})
		}
		return
	}
	h.saveWrites = insertByEndTime(h.saveWrites, write)
	h.changedAt = latest(h.changedAt, write.endedAt)
	h.OnSave()
}

// insertByEndTime adds a write to a sorted list, and drops the oldest one if the list is full.
func insertByEndTime(writes []fileWrite, write fileWrite) []fileWrite {
	i := len(writes)
	for i > 0 && writes[i-1].endedAt.After(write.endedAt) {
		i--
	}
	writes = slices.Insert(writes, i, write)
	return writes[max(0, len(writes)-maxRememberedWrites):]
}

// writeCountsBelow returns the number of writes to each series of files (see SeriesOf) below folder. A series
// is omitted if its newest file is empty.
func (h *history) writeCountsBelow(folder string) map[string]int {
	counts := map[string]int{}
	for _, series := range h.series {
		name, isBelow := strings.CutPrefix(series.newestPath, folder+"/")
		if isBelow && series.newestSize > 0 && h.versions[series.newestPath].size > 0 {
			counts[SeriesOf(name)] = series.writeCount
			if len(counts) == maxReportedSeries {
				break
			}
		}
	}
	return counts
}

// tryReadLease finds out whether a file is open for writing by requesting a read lease on it (fcntl(2)). It
// returns EAGAIN if there is a writer, and 0 if there is none. Sandboxes without leases return other errors.
func tryReadLease(path string) syscall.Errno {
	descriptor, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOFOLLOW|syscall.O_CLOEXEC, 0)
	if err != nil {
		return syscall.ENOENT
	}
	defer syscall.Close(descriptor)
	_, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(descriptor), syscall.F_SETLEASE, syscall.F_RDLCK)
	return errno
}

func earliest(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
