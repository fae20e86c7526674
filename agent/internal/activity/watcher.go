// Package activity watches a command's file writes, and estimates whether it is in the middle of a save, that
// is, of writing a checkpoint or a result. No system call marks the end of a save, so the estimate relies on
// the heuristics in reasons.go. It is used to choose the instant of a snapshot.
package activity

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	watchedEvents = syscall.IN_CREATE | syscall.IN_MODIFY | syscall.IN_CLOSE_WRITE | syscall.IN_ATTRIB | syscall.IN_MOVE |
		syscall.IN_DELETE | syscall.IN_EXCL_UNLINK | syscall.IN_ONLYDIR
	// eventReadInterval is the delay between reads of the inotify queue. The kernel merges repeated events in
	// the meantime, which bounds the cost of watching a busy writer.
	eventReadInterval = 100 * time.Millisecond
	// maxTrackedPaths limits the size of every map that is keyed by path, to bound the agent's memory.
	maxTrackedPaths = 1 << 16
	// maxInitialFileStats limits how many existing files have their size recorded when watching starts.
	maxInitialFileStats = 10_000
)

// ClockTick exceeds the resolution of file timestamps. After sleeping this long, any new write is guaranteed
// a timestamp later than the start of the sleep.
const ClockTick = 20 * time.Millisecond

// Options configures which folders a Watcher watches, and how it reports back.
type Options struct {
	Roots []string
	// Checkpoint, Home and Temporary say which of the Roots are the task's checkpoint, home and temporary
	// folders. Each may be empty.
	Checkpoint, Home, Temporary string
	// IsExcluded reports whether snapshots exclude a folder, in which case it is not watched.
	IsExcluded func(path string) bool
	// IsFileExcluded does the same for a file, whose writes then belong to no save. It may be nil.
	IsFileExcluded func(path string) bool
	// OnSave is called after each write that may belong to a save. It must not call the Watcher.
	OnSave func()
	// PrintedAt returns the time of the command's last output.
	PrintedAt func() time.Time
}

func (o Options) excludes(path string, isFolder bool) bool {
	if isFolder {
		return o.IsExcluded(path)
	}
	return o.IsFileExcluded != nil && o.IsFileExcluded(path)
}

// Watcher tracks the file writes of one attempt of a command, using inotify(7).
type Watcher struct {
	isExcluded func(path string, isFolder bool) bool
	// inotify is nil if the kernel's limit on inotify instances was reached.
	inotify *os.File

	lock           sync.Mutex // lock guards the fields below.
	history        *history
	foldersByWatch map[int32]string
	changedPaths   map[string]bool
	// hasMissedEvents is true if changedPaths may be incomplete.
	hasMissedEvents bool
	// hasUnwatchedFolders is true if the kernel refused to watch at least one folder.
	hasUnwatchedFolders bool
	eventCount          int64
	// finalEstimate caches the first estimate after the command's exit, so that later log output cannot
	// change the answer.
	finalEstimate *Estimate
}

// Watch starts a Watcher. previous is the Watcher of the last attempt, or nil. Watch stops previous, and
// carries over its observations about the timing of saves.
func Watch(options Options, previous *Watcher) *Watcher {
	w := &Watcher{
		isExcluded:      options.excludes,
		history:         newHistory(options),
		foldersByWatch:  map[int32]string{},
		changedPaths:    map[string]bool{},
		hasMissedEvents: true,
	}
	if previous != nil {
		previous.withCurrentState(func() { w.history.earlierPauses = previous.history.pauses() })
		previous.Stop()
	}
	descriptor, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	w.hasUnwatchedFolders = err != nil
	if w.hasUnwatchedFolders {
		return w
	}
	w.inotify = os.NewFile(uintptr(descriptor), "inotify")
	for _, root := range options.Roots {
		w.watchRecursively(descriptor, root, false)
	}
	go w.readLoop()
	return w
}

// Stop closes the inotify instance, which removes all its watches.
func (w *Watcher) Stop() { _ = w.inotify.Close() }

// Changes returns the paths that have changed since the last call. If isComplete is false, events were
// missed, and any other path may have changed too.
func (w *Watcher) Changes() (paths map[string]bool, isComplete bool) {
	if w == nil {
		return nil, false
	}
	w.withCurrentState(func() {
		paths = w.changedPaths
		isComplete = !w.hasMissedEvents && !w.hasUnwatchedFolders
		w.changedPaths, w.hasMissedEvents = map[string]bool{}, false
	})
	return paths, isComplete
}

// NoteEmpty tells the Watcher about files that were found to be empty. Any that previously had content and
// are open for writing are recorded as being rewritten.
//
// This is needed because truncating a file changes its size at once, but the inotify event arrives only after
// the disk blocks are freed. For a large checkpoint, that takes seconds.
func (w *Watcher) NoteEmpty(paths []string) {
	if w == nil {
		return
	}
	w.withCurrentState(func() {
		for _, path := range paths {
			if w.history.open[path] == nil && w.history.versions[path].size > 0 &&
				tryReadLease(path) == syscall.EAGAIN {
				w.history.recordModify(path, time.Now())
			}
		}
	})
}

// HasUnwatchedFolders reports whether writes can go unnoticed because the kernel refused an inotify watch.
func (w *Watcher) HasUnwatchedFolders() (hasUnwatched bool) {
	if w == nil {
		return true
	}
	w.withCurrentState(func() { hasUnwatched = w.hasUnwatchedFolders })
	return hasUnwatched
}

// ForgetSetupWrites discards the writes seen so far. Call it when the task's setup script has finished.
func (w *Watcher) ForgetSetupWrites() { w.withCurrentState(w.history.reset) }

// ConfirmSave records that the script has declared its save complete. With isCommit, files that are still
// open count as complete too.
func (w *Watcher) ConfirmSave(isCommit bool) {
	w.withCurrentState(func() {
		w.history.confirmedAt = time.Now()
		if isCommit {
			w.history.committedAt = w.history.confirmedAt
		}
	})
	if isCommit {
		time.Sleep(ClockTick)
	}
}

// RecordSigterm remembers which files are being written. Call it just before sending SIGTERM, because a dying
// process closes its files, which makes them look finished.
func (w *Watcher) RecordSigterm() { w.withCurrentState(func() { w.history.recordSigterm(time.Now()) }) }

// Estimate reports whether the command is saving right now. exit is nil while the command is running.
func (w *Watcher) Estimate(exit *CommandExit) (estimate Estimate) {
	if w == nil {
		return Estimate{Phase: Calm}
	}
	w.withCurrentState(func() {
		if w.finalEstimate != nil && exit != nil {
			estimate = *w.finalEstimate
		} else {
			estimate = w.history.estimate(exit, time.Now())
			if exit != nil {
				w.finalEstimate = new(estimate)
			}
		}
		estimate.Events = w.eventCount
	})
	return estimate
}

// WriteCounts returns how many times each series of files below folder was written. See SeriesOf.
func (w *Watcher) WriteCounts(folder string) map[string]int {
	counts := map[string]int{}
	if w != nil {
		w.withCurrentState(func() { counts = w.history.writeCountsBelow(folder) })
	}
	return counts
}

// withCurrentState handles all queued events, and then runs action while holding the lock.
func (w *Watcher) withCurrentState(action func()) {
	if raw, err := w.inotify.SyscallConn(); err == nil {
		_ = raw.Control(func(descriptor uintptr) { w.readEvents(descriptor) })
	}
	w.lock.Lock()
	defer w.lock.Unlock()
	action()
}

func (w *Watcher) readLoop() {
	raw, _ := w.inotify.SyscallConn()
	for raw.Read(w.readEvents) == nil {
		time.Sleep(eventReadInterval)
	}
}

// readEvents handles the queued events, and reports whether there were any.
func (w *Watcher) readEvents(descriptor uintptr) (hasRead bool) {
	w.lock.Lock()
	defer w.lock.Unlock()
	var buffer [32 << 10]byte
	// This many reads drain a full kernel queue. The limit stops a flood of events from holding the lock
	// forever.
	for range 256 {
		length, _ := syscall.Read(int(descriptor), buffer[:])
		for rest := buffer[:max(0, length)]; len(rest) > 0; hasRead = true {
			watch := int32(binary.NativeEndian.Uint32(rest))
			mask := binary.NativeEndian.Uint32(rest[4:])
			end := syscall.SizeofInotifyEvent + binary.NativeEndian.Uint32(rest[12:])
			w.handleEvent(
				int(descriptor),
				watch,
				mask,
				strings.TrimRight(string(rest[syscall.SizeofInotifyEvent:end]), "\x00"),
			)
			rest = rest[end:]
		}
		if length < len(buffer)/2 {
			break
		}
	}
	return hasRead
}

func (w *Watcher) handleEvent(descriptor int, watch int32, mask uint32, name string) {
	folder, isKnown := w.foldersByWatch[watch]
	path := filepath.Join(folder, name)
	isFolder := mask&syscall.IN_ISDIR != 0
	now := time.Now()
	switch {
	case mask&syscall.IN_Q_OVERFLOW != 0:
		w.eventCount++
		w.hasMissedEvents = true
		w.history.changedAt = now
		for _, root := range w.history.Roots {
			w.watchRecursively(descriptor, root, false)
		}
		return
	case mask&syscall.IN_IGNORED != 0:
		delete(w.foldersByWatch, watch)
		return
	case !isKnown || name == "" || w.isExcluded(path, isFolder):
		return
	case mask&(syscall.IN_DELETE|syscall.IN_MOVED_FROM) != 0:
		// When a folder is moved away, the entries inside it get no events of their own.
		w.hasMissedEvents = w.hasMissedEvents || isFolder && mask&syscall.IN_MOVED_FROM != 0
		w.history.recordRemove(path, now)
	case mask&syscall.IN_ATTRIB != 0:
	case isFolder:
		w.history.recordNewFolder(path, mask&syscall.IN_MOVED_TO != 0, now)
		// A folder has only one watch. Reaching it through a symlink would report its events under the wrong
		// path from then on.
		if w.isRealFolder(path) {
			w.watchRecursively(descriptor, path, true)
		}
	case mask&syscall.IN_MOVED_TO != 0:
		w.history.recordRename(path, now)
	case mask&syscall.IN_CLOSE_WRITE != 0:
		w.history.recordClose(path, now)
	default:
		w.history.recordModify(path, now)
	}
	w.markChanged(path)
}

// isRealFolder reports whether a path still leads to a folder, without any symlink below its root.
func (w *Watcher) isRealFolder(path string) bool {
	if slices.Contains(w.history.Roots, path) || path == filepath.Dir(path) {
		return true
	}
	info, err := os.Lstat(path)
	return err == nil && info.IsDir() && w.isRealFolder(filepath.Dir(path))
}

func (w *Watcher) markChanged(path string) {
	w.eventCount++
	if len(w.changedPaths) < maxTrackedPaths {
		w.changedPaths[path] = true
	} else {
		w.hasMissedEvents = true
	}
}

// watchRecursively adds a watch for folder and its subfolders. With isNew, it also records the files in them
// as written, because they may have been created before the watch existed.
func (w *Watcher) watchRecursively(descriptor int, folder string, isNew bool) {
	_ = filepath.WalkDir(folder+"/", func(path string, entry fs.DirEntry, err error) error {
		path = filepath.Clean(path)
		switch {
		case err != nil || !entry.IsDir() && w.isExcluded(path, false):
			return nil
		case entry.IsDir() && w.isExcluded(path, true):
			return fs.SkipDir
		case entry.IsDir():
			if watch, err := syscall.InotifyAddWatch(descriptor, path, watchedEvents); err == nil {
				w.foldersByWatch[int32(watch)] = path
			} else if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.ENOMEM) {
				w.hasUnwatchedFolders = true
			}
		case isNew:
			w.history.recordScannedFile(path, time.Now())
		case len(w.history.versions) < maxInitialFileStats:
			w.history.versions[path] = statVersion(path)
		}
		if isNew {
			w.markChanged(path)
		}
		return nil
	})
}
