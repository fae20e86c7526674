package activity

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	largeFileBytes = 1 << 20
	// A beat is a moment with writes. Closer ones count as one.
	minBurstGap = 200 * time.Millisecond
	// Small files are routine, like a status file or rows of results, after so many beats over so long a time, without a longer gap.
	minRoutineBursts, minRoutineDuration, maxRoutineGap = 4, 3 * time.Second, 1500 * time.Millisecond

	maxRememberedWrites = 1024
	maxReportedSeries = 64
)

var digitsPattern = regexp.MustCompile(`\d+`)

// SeriesOf gives the same name to the files of all steps and all ranks.
func SeriesOf(path string) string { return digitsPattern.ReplaceAllString(path, "N") }

// version is a file's state. The zero value stands for a missing file.
type fileVersion struct {
	size      int64
	changedAt time.Time
	isLink    bool
	wasFoundByScan  bool // In a new folder. Its events may still come.
	// These are set if the file was shorter at its close than before that write.
	shrunkFrom sizeBaseline
	measuredAt time.Time
}

// baseline is the size that a rewritten file is expected to reach again, and the start of the first write that has not.
type sizeBaseline struct {
	size  int64
	since time.Time
}

// baselineFor returns the baseline for a write that replaces this version.
//
// Events arrive late, so the size measured for one write's close may be that of the next write, which has already truncated the
// file. Taking it as the baseline would make any half-written file look complete. The earlier baseline therefore carries over if
// the next write follows at once, but only for a while, because the file may really have shrunk.
func (v fileVersion) baselineForRewrite(now time.Time) sizeBaseline {
	var maxGap, maxAge time.Duration
	switch wasLarge, isEmpty := v.shrunkFrom.size >= largeFileBytes, v.size == 0; {
	case wasLarge && isEmpty: // A truncation shows in the size at once, but its event waits for the disk.
		maxGap, maxAge = crashDetectionWindow, maxSaveDuration
	case wasLarge:
		maxGap, maxAge = shortQuietPeriod, maxSaveDuration
	case isEmpty: // Any other size of a small file may be by design.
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
	return fileVersion{size: info.Size(), changedAt: time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix()), isLink: !info.Mode().IsRegular()}
}

// write is the time in which a file was open for writing, or the moment in which an entry got its name.
type fileWrite struct {
	path, series string
	startedAt, endedAt time.Time
	printedAt    time.Time // Of the last output before it.
	size         int64
	previousSize     int64 // The size of the version before.
}

// rhythm counts beats.
type burstCounter struct {
	firstBurstAt, lastBurstAt time.Time
	bursts       int
}

func (c *burstCounter) countWrite(now time.Time) {
	if c.bursts == 0 {
		c.firstBurstAt = now
	}
	if now.Sub(c.lastBurstAt) >= minBurstGap {
		c.lastBurstAt, c.bursts = now, c.bursts+1
	}
}

func (c *burstCounter) isSteady() bool {
	return c.bursts >= minRoutineBursts && c.lastBurstAt.Sub(c.firstBurstAt) >= minRoutineDuration
}

type openFile struct {
	burstCounter
	modifiedAt time.Time
	baseline   sizeBaseline
	appendOffset       int64 // Bytes that it had already, if the writer appends.
}

type seriesStats struct {
	burstCounter
	writeCount      int
	newestPath string
	newestSize int64
}

// history is what a command has written in one attempt.
type history struct {
	Options
	earlierPauses  []writePause // Of earlier attempts.
	versions map[string]fileVersion
	open     map[string]*openFile
	series   map[string]*seriesStats
	// saves and routine have the newest writes, ordered by their ends.
	saveWrites, routineWrites []fileWrite
	changedAt      time.Time // By the last of `saves`, or by a removal.
	saveDeletedAt      time.Time // When a large file was removed outside a save.
	modifiedAt     time.Time // Of any file.
	lastLargeWriteAt        time.Time // When the last large file was written.
	confirmedAt      time.Time
	committedAt    time.Time
	sigterm           *sigtermState
	// See mayBeSave.
	saveFolders    map[string]bool
	savesOutsideTmp bool
}

func newHistory(options Options) *history {
	h := &history{Options: options, versions: map[string]fileVersion{}}
	h.reset()
	return h
}

func (h *history) reset() {
	h.open, h.series, h.saveWrites, h.routineWrites = map[string]*openFile{}, map[string]*seriesStats{}, nil, nil
	h.changedAt, h.saveDeletedAt = time.Time{}, time.Time{}
	h.saveFolders, h.savesOutsideTmp = map[string]bool{}, false
}

// mayBeSave keeps scratch files from delaying snapshots. In the home and temporary folders, only a folder that has got a large
// file counts, and in the temporary one only while the command saves nowhere else.
func (h *history) mayBelongToSave(path string) bool {
	isTemporary, folder := isBelow(path, h.Temporary), filepath.Dir(path)
	if !isTemporary && !isBelow(path, h.Home) {
		return true
	}
	if isTemporary && h.savesOutsideTmp {
		return false
	}
	if !h.saveFolders[folder] && len(h.saveFolders) < maxTrackedPaths && statVersion(path).size >= largeFileBytes {
		h.saveFolders[folder] = true
	}
	return h.saveFolders[folder]
}

func isBelow(path, folder string) bool { return folder != "" && strings.HasPrefix(path, folder+"/") }

func (h *history) recordModify(path string, now time.Time) {
	file := h.open[path]
	if file == nil {
		if !h.mayBelongToSave(path) {
			return
		}
		before, current := h.versions[path], statVersion(path)
		if before.wasFoundByScan && before.changedAt.Equal(current.changedAt) && before.size == current.size || len(h.open) >= maxTrackedPaths {
			return
		}
		if current.isLink {
			h.recordWrite(fileWrite{path: path, startedAt: now, endedAt: now})
			return
		}
		file = &openFile{baseline: before.baselineForRewrite(now)}
		if current.size >= file.baseline.size {
			file.appendOffset = before.size
		}
		h.open[path] = file
	}
	file.countWrite(now)
	file.modifiedAt, h.modifiedAt = now, now
}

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
	if current.changedAt.IsZero() { // A temporary file. The event of its rename follows.
		return
	}
	// Events come late, and the file's own time does not.
	ended := earliest(now, current.changedAt)
	if h.sigterm != nil && file.modifiedAt.After(h.sigterm.sentAt) { // But it comes from a coarser clock.
		ended = latest(ended, h.sigterm.sentAt.Add(time.Nanosecond))
	}
	h.recordWrite(fileWrite{path: path, startedAt: earliest(file.firstBurstAt, ended), endedAt: ended, size: current.size, previousSize: file.baseline.size})
}

// appeared notes a file that has got its name by a rename.
func (h *history) recordRename(path string, now time.Time) {
	if !h.mayBelongToSave(path) {
		return
	}
	if before := h.versions[path]; !before.wasFoundByScan {
		delete(h.versions, path) // Its writer has finished it, whatever its size.
	}
	if h.recordModify(path, now); tryReadLease(path) != syscall.EAGAIN {
		h.recordClose(path, now)
	}
}

// found notes a file of a new folder.
func (h *history) recordScannedFile(path string, now time.Time) {
	h.recordRename(path, now)
	if current, isClosed := h.versions[path]; isClosed {
		current.wasFoundByScan = true
		h.versions[path] = current
	}
}

func (h *history) recordNewFolder(path string, isRenamed bool, now time.Time) {
	if !isRenamed { // It comes before its files, whose times are exact.
		now = latest(now.Add(-eventReadInterval), h.changedAt)
	}
	h.recordWrite(fileWrite{path: path, startedAt: now, endedAt: now})
}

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

func (h *history) recordWrite(write fileWrite) {
	if !h.mayBelongToSave(write.path) {
		return
	}
	h.savesOutsideTmp = h.savesOutsideTmp || isBelow(write.path, h.Checkpoint) || write.size >= largeFileBytes && !isBelow(write.path, h.Temporary)
	write.series, write.printedAt = SeriesOf(write.path), h.PrintedAt()
	fileSeries := h.series[write.series]
	if fileSeries == nil {
		if fileSeries = new(seriesStats); len(h.series) < maxTrackedPaths {
			h.series[write.series] = fileSeries
		}
	}
	fileSeries.writeCount, fileSeries.newestPath, fileSeries.newestSize = fileSeries.writeCount+1, write.path, write.size
	wasRoutine := fileSeries.isSteady()
	if write.size >= largeFileBytes || !wasRoutine && write.endedAt.Sub(fileSeries.lastBurstAt) > maxRoutineGap {
		fileSeries.burstCounter = burstCounter{}
	}
	if write.size >= largeFileBytes {
		h.lastLargeWriteAt = write.endedAt
	} else if !wasRoutine && fileSeries.bursts > 0 && !h.lastLargeWriteAt.Before(fileSeries.lastBurstAt) { // It may come once with each large save.
		fileSeries.lastBurstAt = write.endedAt
	}
	if fileSeries.countWrite(write.endedAt); fileSeries.isSteady() {
		h.routineWrites = insertByEndTime(h.routineWrites, write)
		if !wasRoutine {
			h.saveWrites = slices.DeleteFunc(h.saveWrites, func(other fileWrite) bool { return other.series == write.series })
		}
		return
	}
	h.saveWrites, h.changedAt = insertByEndTime(h.saveWrites, write), latest(h.changedAt, write.endedAt)
	h.OnSave()
}

func insertByEndTime(writes []fileWrite, write fileWrite) []fileWrite {
	i := len(writes)
	for i > 0 && writes[i-1].endedAt.After(write.endedAt) {
		i--
	}
	writes = slices.Insert(writes, i, write)
	return writes[max(0, len(writes)-maxRememberedWrites):]
}

func (h *history) writeCountsBelow(folder string) map[string]int {
	counts := map[string]int{}
	for _, series := range h.series {
		if name, isBelow := strings.CutPrefix(series.newestPath, folder+"/"); isBelow && series.newestSize > 0 && h.versions[series.newestPath].size > 0 {
			if counts[SeriesOf(name)] = series.writeCount; len(counts) == maxReportedSeries {
				break
			}
		}
	}
	return counts
}

// leaseError asks the kernel for a lease on a file. EAGAIN means that a process has it open for writing, and 0 that none has.
// Some sandboxes have no leases.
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
