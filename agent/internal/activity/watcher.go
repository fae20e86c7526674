// Package activity follows a command's writes, and estimates whether it is in the middle of a save. The estimate only chooses the
// instant of a snapshot.
package activity

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	watchedEvents = syscall.IN_CREATE | syscall.IN_MODIFY | syscall.IN_CLOSE_WRITE | syscall.IN_ATTRIB | syscall.IN_MOVE |
		syscall.IN_DELETE | syscall.IN_EXCL_UNLINK | syscall.IN_ONLYDIR
	// The kernel merges a file's writes while nobody reads them, so this pause bounds the cost of a busy writer.
	eventReadInterval = 100 * time.Millisecond
	// maxPaths bounds each map of paths.
	maxTrackedPaths = 1 << 16
	// maxSized is the number of existing files whose sizes are noted at the start.
	maxInitialFileStats = 10_000
)

// ClockTick is longer than the resolution of file times. A write after this wait has a later time than any moment before it.
const ClockTick = 20 * time.Millisecond

// Options say what to watch.
type Options struct {
	Roots []string
	// Checkpoint, Home and Temporary name three of the roots, or are empty.
	Checkpoint, Home, Temporary string
	// Skips reports whether no snapshot includes a folder.
	IsExcluded func(path string) bool
	// OnSave is called after each write that may belong to a save. It must not call the Watcher.
	OnSave func()
	// PrintedAt returns the time of the command's last output.
	PrintedAt func() time.Time
}

// Watcher follows one attempt of a command with inotify(7).
type Watcher struct {
	isExcluded  func(path string) bool
	inotify *os.File // nil if the kernel has no instance left.

	lock      sync.Mutex // Guards the fields below.
	history   *history
	foldersByWatch   map[int32]string
	changedPaths   map[string]bool
	hasMissedEvents bool // `changed` is incomplete.
	hasUnwatchedFolders   bool // A folder has no watch.
	eventCount     int64
	finalEstimate     *Estimate // The first one after the end. Later output must not change it.
}

// Watch starts watching. It stops the Watcher of the previous attempt, which may be nil, and keeps what that has learned.
func Watch(options Options, previous *Watcher) *Watcher {
	w := &Watcher{isExcluded: options.IsExcluded, history: newHistory(options), foldersByWatch: map[int32]string{}, changedPaths: map[string]bool{}, hasMissedEvents: true}
	if previous != nil {
		previous.withCurrentState(func() { w.history.earlierPauses = previous.history.pauses() })
		previous.Stop()
	}
	descriptor, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if w.hasUnwatchedFolders = err != nil; w.hasUnwatchedFolders {
		return w
	}
	w.inotify = os.NewFile(uintptr(descriptor), "inotify")
	for _, root := range options.Roots {
		w.watchRecursively(descriptor, root, false)
	}
	go w.readLoop()
	return w
}

// Stop releases the kernel's watches.
func (w *Watcher) Stop() { _ = w.inotify.Close() }

// Changes returns the paths that have changed since the last call. If isComplete is false, any other may have changed too.
func (w *Watcher) Changes() (paths map[string]bool, isComplete bool) {
	if w == nil {
		return nil, false
	}
	w.withCurrentState(func() {
		paths, isComplete = w.changedPaths, !w.hasMissedEvents && !w.hasUnwatchedFolders
		w.changedPaths, w.hasMissedEvents = map[string]bool{}, false
	})
	return paths, isComplete
}

// NoteEmpty takes files that a listing has found empty, and counts those that last had content as being rewritten. A truncation
// shows in a file's size at once, but its event comes only after the blocks are freed, which takes seconds for a large checkpoint.
func (w *Watcher) NoteEmpty(paths []string) {
	if w == nil {
		return
	}
	w.withCurrentState(func() {
		for _, path := range paths {
			if w.history.open[path] == nil && w.history.versions[path].size > 0 && tryReadLease(path) == syscall.EAGAIN {
				w.history.recordModify(path, time.Now())
			}
		}
	})
}

// IsBlind reports whether some writes cause no event, because the kernel has refused a watch.
func (w *Watcher) HasUnwatchedFolders() (hasUnwatched bool) {
	if w == nil {
		return true
	}
	w.withCurrentState(func() { hasUnwatched = w.hasUnwatchedFolders })
	return hasUnwatched
}

// Begin forgets the writes so far, which were those of the task's setup.
func (w *Watcher) ForgetSetupWrites() { w.withCurrentState(w.history.reset) }

// Settle notes the script's word that its save is complete. A commit also vouches for the files that are still open.
func (w *Watcher) ConfirmSave(isCommit bool) {
	w.withCurrentState(func() {
		if w.history.confirmedAt = time.Now(); isCommit {
			w.history.committedAt = w.history.confirmedAt
		}
	})
	if isCommit {
		time.Sleep(ClockTick)
	}
}

// Terminate must be called just before SIGTERM, because death closes all files.
func (w *Watcher) RecordSigterm() { w.withCurrentState(func() { w.history.recordSigterm(time.Now()) }) }

// Estimate judges the present instant. end is nil while the command runs.
func (w *Watcher) Estimate(exit *CommandExit) (estimate Estimate) {
	if w == nil {
		return Estimate{Phase: Calm}
	}
	w.withCurrentState(func() {
		if w.finalEstimate != nil && exit != nil {
			estimate = *w.finalEstimate
		} else if estimate = w.history.estimate(exit, time.Now()); exit != nil {
			w.finalEstimate = new(estimate)
		}
		estimate.Events = w.eventCount
	})
	return estimate
}

// Counts returns how often each series of files below a folder was written.
func (w *Watcher) WriteCounts(folder string) map[string]int {
	counts := map[string]int{}
	if w != nil {
		w.withCurrentState(func() { counts = w.history.writeCountsBelow(folder) })
	}
	return counts
}

// do runs an action after all events so far.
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

// read handles the queued events, and reports whether there were any.
func (w *Watcher) readEvents(descriptor uintptr) (hasRead bool) {
	w.lock.Lock()
	defer w.lock.Unlock()
	var buffer [32 << 10]byte
	for range 256 { // More than the kernel's queue holds. A flood must not keep the lock.
		length, _ := syscall.Read(int(descriptor), buffer[:])
		for rest := buffer[:max(0, length)]; len(rest) > 0; hasRead = true {
			watch, mask := int32(binary.NativeEndian.Uint32(rest)), binary.NativeEndian.Uint32(rest[4:])
			end := syscall.SizeofInotifyEvent + binary.NativeEndian.Uint32(rest[12:])
			w.handleEvent(int(descriptor), watch, mask, strings.TrimRight(string(rest[syscall.SizeofInotifyEvent:end]), "\x00"))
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
	path, isFolder, now := filepath.Join(folder, name), mask&syscall.IN_ISDIR != 0, time.Now()
	switch {
	case mask&syscall.IN_Q_OVERFLOW != 0:
		w.eventCount, w.hasMissedEvents, w.history.changedAt = w.eventCount+1, true, now
		for _, root := range w.history.Roots {
			w.watchRecursively(descriptor, root, false)
		}
		return
	case mask&syscall.IN_IGNORED != 0:
		delete(w.foldersByWatch, watch)
		return
	case !isKnown || name == "" || isFolder && w.isExcluded(path):
		return
	case mask&(syscall.IN_DELETE|syscall.IN_MOVED_FROM) != 0:
		w.hasMissedEvents = w.hasMissedEvents || isFolder && mask&syscall.IN_MOVED_FROM != 0 // Its entries get no events.
		w.history.recordRemove(path, now)
	case mask&syscall.IN_ATTRIB != 0:
	case isFolder:
		w.history.recordNewFolder(path, mask&syscall.IN_MOVED_TO != 0, now)
		w.watchRecursively(descriptor, path, true)
	case mask&syscall.IN_MOVED_TO != 0:
		w.history.recordRename(path, now)
	case mask&syscall.IN_CLOSE_WRITE != 0:
		w.history.recordClose(path, now)
	default:
		w.history.recordModify(path, now)
	}
	w.markChanged(path)
}

func (w *Watcher) markChanged(path string) {
	if w.eventCount++; len(w.changedPaths) < maxTrackedPaths {
		w.changedPaths[path] = true
	} else {
		w.hasMissedEvents = true
	}
}

// add watches a folder and those in it. The entries of a new folder may be older than its watch.
func (w *Watcher) watchRecursively(descriptor int, folder string, isNew bool) {
	_ = filepath.WalkDir(folder+"/", func(path string, entry fs.DirEntry, err error) error {
		switch path = filepath.Clean(path); {
		case err != nil:
			return nil
		case entry.IsDir() && w.isExcluded(path):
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
