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
	largeBytes = 1 << 20
	// A beat is a moment with writes. Closer ones count as one.
	beatGap = 200 * time.Millisecond
	// Small files are routine, like a status file or rows of results, after so many beats over so long a time, without a longer gap.
	routineBeats, routineSpan, routineGap = 4, 3 * time.Second, 1500 * time.Millisecond

	maxWrites = 1024
	maxSeries = 64
)

var digits = regexp.MustCompile(`\d+`)

// SeriesOf gives the same name to the files of all steps and all ranks.
func SeriesOf(path string) string { return digits.ReplaceAllString(path, "N") }

// version is a file's state. The zero value stands for a missing file.
type version struct {
	size      int64
	changedAt time.Time
	isLink    bool
	wasFound  bool // In a new folder. Its events may still come.
	// These are set if the file was shorter at its close than before that write.
	shrunkFrom baseline
	measuredAt time.Time
}

// baseline is the size that a rewritten file is expected to reach again, and the start of the first write that has not.
type baseline struct {
	size  int64
	since time.Time
}

// baselineFor returns the baseline for a write that replaces this version.
//
// Events arrive late, so the size measured for one write's close may be that of the next write, which has already truncated the
// file. Taking it as the baseline would make any half-written file look complete. The earlier baseline therefore carries over if
// the next write follows at once, but only for a while, because the file may really have shrunk.
func (v version) baselineFor(now time.Time) baseline {
	var maxGap, maxAge time.Duration
	switch wasLarge, isEmpty := v.shrunkFrom.size >= largeBytes, v.size == 0; {
	case wasLarge && isEmpty: // A truncation shows in the size at once, but its event waits for the disk.
		maxGap, maxAge = longestDoubt, longestSave
	case wasLarge:
		maxGap, maxAge = shortRest, longestSave
	case isEmpty: // Any other size of a small file may be by design.
		maxGap, maxAge = usualRest, longestDoubt
	}
	if now.Sub(v.measuredAt) < maxGap && now.Sub(v.shrunkFrom.since) < maxAge {
		return v.shrunkFrom
	}
	return baseline{v.size, now}
}

func versionOf(path string) version {
	info, err := os.Lstat(path)
	if err != nil {
		return version{}
	}
	return version{size: info.Size(), changedAt: time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix()), isLink: !info.Mode().IsRegular()}
}

// write is the time in which a file was open for writing, or the moment in which an entry got its name.
type write struct {
	path, series string
	began, ended time.Time
	printedAt    time.Time // Of the last output before it.
	size         int64
	replaced     int64 // The size of the version before.
}

// rhythm counts beats.
type rhythm struct {
	first, last time.Time
	beats       int
}

func (r *rhythm) beat(now time.Time) {
	if r.beats == 0 {
		r.first = now
	}
	if now.Sub(r.last) >= beatGap {
		r.last, r.beats = now, r.beats+1
	}
}

func (r *rhythm) isRegular() bool {
	return r.beats >= routineBeats && r.last.Sub(r.first) >= routineSpan
}

type openFile struct {
	rhythm
	modifiedAt time.Time
	replaced   baseline
	kept       int64 // Bytes that it had already, if the writer appends.
}

type series struct {
	rhythm
	count      int
	newestPath string
	newestSize int64
}

// history is what a command has written in one attempt.
type history struct {
	Options
	earlier  []pause // Of earlier attempts.
	versions map[string]version
	open     map[string]*openFile
	series   map[string]*series
	// saves and routine have the newest writes, ordered by their ends.
	saves, routine []write
	changedAt      time.Time // By the last of `saves`, or by a removal.
	clearedAt      time.Time // When a large file was removed outside a save.
	modifiedAt     time.Time // Of any file.
	largeAt        time.Time // When the last large file was written.
	settledAt      time.Time
	committedAt    time.Time
	term           *termination
	// See mayBeSave.
	saveFolders    map[string]bool
	savesElsewhere bool
}

func newHistory(options Options) *history {
	h := &history{Options: options, versions: map[string]version{}}
	h.reset()
	return h
}

func (h *history) reset() {
	h.open, h.series, h.saves, h.routine = map[string]*openFile{}, map[string]*series{}, nil, nil
	h.changedAt, h.clearedAt = time.Time{}, time.Time{}
	h.saveFolders, h.savesElsewhere = map[string]bool{}, false
}

// mayBeSave keeps scratch files from delaying snapshots. In the home and temporary folders, only a folder that has got a large
// file counts, and in the temporary one only while the command saves nowhere else.
func (h *history) mayBeSave(path string) bool {
	isTemporary, folder := isBelow(path, h.Temporary), filepath.Dir(path)
	if !isTemporary && !isBelow(path, h.Home) {
		return true
	}
	if isTemporary && h.savesElsewhere {
		return false
	}
	if !h.saveFolders[folder] && len(h.saveFolders) < maxPaths && versionOf(path).size >= largeBytes {
		h.saveFolders[folder] = true
	}
	return h.saveFolders[folder]
}

func isBelow(path, folder string) bool { return folder != "" && strings.HasPrefix(path, folder+"/") }

func (h *history) modified(path string, now time.Time) {
	file := h.open[path]
	if file == nil {
		if !h.mayBeSave(path) {
			return
		}
		before, current := h.versions[path], versionOf(path)
		if before.wasFound && before.changedAt.Equal(current.changedAt) && before.size == current.size || len(h.open) >= maxPaths {
			return
		}
		if current.isLink {
			h.add(write{path: path, began: now, ended: now})
			return
		}
		file = &openFile{replaced: before.baselineFor(now)}
		if current.size >= file.replaced.size {
			file.kept = before.size
		}
		h.open[path] = file
	}
	file.beat(now)
	file.modifiedAt, h.modifiedAt = now, now
}

func (h *history) closed(path string, now time.Time) {
	file := h.open[path]
	if file == nil {
		return
	}
	current := versionOf(path)
	if isShorter(current.size, file.replaced.size) {
		current.shrunkFrom, current.measuredAt = file.replaced, now
	}
	if len(h.versions) >= maxPaths {
		clear(h.versions)
	}
	h.versions[path] = current
	delete(h.open, path)
	if h.isStream(path, file, now) {
		return
	}
	if current.changedAt.IsZero() { // A temporary file. The event of its rename follows.
		return
	}
	// Events come late, and the file's own time does not.
	ended := earliest(now, current.changedAt)
	if h.term != nil && file.modifiedAt.After(h.term.at) { // But it comes from a coarser clock.
		ended = latest(ended, h.term.at.Add(time.Nanosecond))
	}
	h.add(write{path: path, began: earliest(file.first, ended), ended: ended, size: current.size, replaced: file.replaced.size})
}

// appeared notes a file that has got its name by a rename.
func (h *history) appeared(path string, now time.Time) {
	if !h.mayBeSave(path) {
		return
	}
	if before := h.versions[path]; !before.wasFound {
		delete(h.versions, path) // Its writer has finished it, whatever its size.
	}
	if h.modified(path, now); leaseError(path) != syscall.EAGAIN {
		h.closed(path, now)
	}
}

// found notes a file of a new folder.
func (h *history) found(path string, now time.Time) {
	h.appeared(path, now)
	if current, isClosed := h.versions[path]; isClosed {
		current.wasFound = true
		h.versions[path] = current
	}
}

func (h *history) madeFolder(path string, isRenamed bool, now time.Time) {
	if !isRenamed { // It comes before its files, whose times are exact.
		now = latest(now.Add(-readPause), h.changedAt)
	}
	h.add(write{path: path, began: now, ended: now})
}

func (h *history) removed(path string, now time.Time) {
	if h.versions[path].size >= largeBytes && h.mayBeSave(path) {
		if now.Sub(h.changedAt) > usualRest {
			h.clearedAt = now
		}
		h.changedAt = now
	}
	delete(h.versions, path)
	delete(h.open, path)
}

func (h *history) add(done write) {
	if !h.mayBeSave(done.path) {
		return
	}
	h.savesElsewhere = h.savesElsewhere || isBelow(done.path, h.Checkpoint) || done.size >= largeBytes && !isBelow(done.path, h.Temporary)
	done.series, done.printedAt = SeriesOf(done.path), h.PrintedAt()
	own := h.series[done.series]
	if own == nil {
		if own = new(series); len(h.series) < maxPaths {
			h.series[done.series] = own
		}
	}
	own.count, own.newestPath, own.newestSize = own.count+1, done.path, done.size
	wasRoutine := own.isRegular()
	if done.size >= largeBytes || !wasRoutine && done.ended.Sub(own.last) > routineGap {
		own.rhythm = rhythm{}
	}
	if done.size >= largeBytes {
		h.largeAt = done.ended
	} else if !wasRoutine && own.beats > 0 && !h.largeAt.Before(own.last) { // It may come once with each large save.
		own.last = done.ended
	}
	if own.beat(done.ended); own.isRegular() {
		h.routine = insert(h.routine, done)
		if !wasRoutine {
			h.saves = slices.DeleteFunc(h.saves, func(one write) bool { return one.series == done.series })
		}
		return
	}
	h.saves, h.changedAt = insert(h.saves, done), latest(h.changedAt, done.ended)
	h.OnSave()
}

func insert(writes []write, done write) []write {
	at := len(writes)
	for at > 0 && writes[at-1].ended.After(done.ended) {
		at--
	}
	writes = slices.Insert(writes, at, done)
	return writes[max(0, len(writes)-maxWrites):]
}

func (h *history) countsBelow(folder string) map[string]int {
	counts := map[string]int{}
	for _, one := range h.series {
		if name, isBelow := strings.CutPrefix(one.newestPath, folder+"/"); isBelow && one.newestSize > 0 && h.versions[one.newestPath].size > 0 {
			if counts[SeriesOf(name)] = one.count; len(counts) == maxSeries {
				break
			}
		}
	}
	return counts
}

// leaseError asks the kernel for a lease on a file. EAGAIN means that a process has it open for writing, and 0 that none has.
// Some sandboxes have no leases.
func leaseError(path string) syscall.Errno {
	descriptor, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOFOLLOW|syscall.O_CLOEXEC, 0)
	if err != nil {
		return syscall.ENOENT
	}
	defer syscall.Close(descriptor)
	_, _, failure := syscall.Syscall(syscall.SYS_FCNTL, uintptr(descriptor), syscall.F_SETLEASE, syscall.F_RDLCK)
	return failure
}

func earliest(one, other time.Time) time.Time {
	if other.Before(one) {
		return other
	}
	return one
}

func latest(one, other time.Time) time.Time {
	if other.After(one) {
		return other
	}
	return one
}
