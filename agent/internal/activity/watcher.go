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
	readPause = 100 * time.Millisecond
	// maxPaths bounds each map of paths.
	maxPaths = 1 << 16
	// maxSized is the number of existing files whose sizes are noted at the start.
	maxSized = 10_000
)

// ClockTick is longer than the resolution of file times. A write after this wait has a later time than any moment before it.
const ClockTick = 20 * time.Millisecond

// Options say what to watch.
type Options struct {
	Roots []string
	// Checkpoint, Home and Temporary name three of the roots, or are empty.
	Checkpoint, Home, Temporary string
	// Skips reports whether no snapshot includes a folder.
	Skips func(path string) bool
	// OnSave is called after each write that may belong to a save. It must not call the Watcher.
	OnSave func()
	// PrintedAt returns the time of the command's last output.
	PrintedAt func() time.Time
}

// Watcher follows one attempt of a command with inotify(7).
type Watcher struct {
	skips  func(path string) bool
	events *os.File // nil if the kernel has no instance left.

	lock      sync.Mutex // Guards the fields below.
	history   *history
	folders   map[int32]string
	changed   map[string]bool
	hasMissed bool // `changed` is incomplete.
	isBlind   bool // A folder has no watch.
	count     int64
	final     *Estimate // The first one after the end. Later output must not change it.
}

// Watch starts watching. It stops the Watcher of the previous attempt, which may be nil, and keeps what that has learned.
func Watch(options Options, previous *Watcher) *Watcher {
	w := &Watcher{skips: options.Skips, history: newHistory(options), folders: map[int32]string{}, changed: map[string]bool{}, hasMissed: true}
	if previous != nil {
		previous.do(func() { w.history.earlier = previous.history.pauses() })
		previous.Stop()
	}
	descriptor, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if w.isBlind = err != nil; w.isBlind {
		return w
	}
	w.events = os.NewFile(uintptr(descriptor), "inotify")
	for _, root := range options.Roots {
		w.add(descriptor, root, false)
	}
	go w.follow()
	return w
}

// Stop releases the kernel's watches.
func (w *Watcher) Stop() { _ = w.events.Close() }

// Changes returns the paths that have changed since the last call. If isComplete is false, any other may have changed too.
func (w *Watcher) Changes() (paths map[string]bool, isComplete bool) {
	if w == nil {
		return nil, false
	}
	w.do(func() {
		paths, isComplete = w.changed, !w.hasMissed && !w.isBlind
		w.changed, w.hasMissed = map[string]bool{}, false
	})
	return paths, isComplete
}

// NoteEmpty takes files that a listing has found empty, and counts those that last had content as being rewritten. A truncation
// shows in a file's size at once, but its event comes only after the blocks are freed, which takes seconds for a large checkpoint.
func (w *Watcher) NoteEmpty(paths []string) {
	if w == nil {
		return
	}
	w.do(func() {
		for _, path := range paths {
			if w.history.open[path] == nil && w.history.versions[path].size > 0 && leaseError(path) == syscall.EAGAIN {
				w.history.modified(path, time.Now())
			}
		}
	})
}

// IsBlind reports whether some writes cause no event, because the kernel has refused a watch.
func (w *Watcher) IsBlind() (isBlind bool) {
	if w == nil {
		return true
	}
	w.do(func() { isBlind = w.isBlind })
	return isBlind
}

// Begin forgets the writes so far, which were those of the task's setup.
func (w *Watcher) Begin() { w.do(w.history.reset) }

// Settle notes the script's word that its save is complete. A commit also vouches for the files that are still open.
func (w *Watcher) Settle(isCommit bool) {
	w.do(func() {
		if w.history.settledAt = time.Now(); isCommit {
			w.history.committedAt = w.history.settledAt
		}
	})
	if isCommit {
		time.Sleep(ClockTick)
	}
}

// Terminate must be called just before SIGTERM, because death closes all files.
func (w *Watcher) Terminate() { w.do(func() { w.history.terminate(time.Now()) }) }

// Estimate judges the present instant. end is nil while the command runs.
func (w *Watcher) Estimate(end *End) (estimate Estimate) {
	if w == nil {
		return Estimate{Phase: Calm}
	}
	w.do(func() {
		if w.final != nil && end != nil {
			estimate = *w.final
		} else if estimate = w.history.estimate(end, time.Now()); end != nil {
			w.final = new(estimate)
		}
		estimate.Events = w.count
	})
	return estimate
}

// Counts returns how often each series of files below a folder was written.
func (w *Watcher) Counts(folder string) map[string]int {
	counts := map[string]int{}
	if w != nil {
		w.do(func() { counts = w.history.countsBelow(folder) })
	}
	return counts
}

// do runs an action after all events so far.
func (w *Watcher) do(action func()) {
	if raw, err := w.events.SyscallConn(); err == nil {
		_ = raw.Control(func(descriptor uintptr) { w.read(descriptor) })
	}
	w.lock.Lock()
	defer w.lock.Unlock()
	action()
}

func (w *Watcher) follow() {
	raw, _ := w.events.SyscallConn()
	for raw.Read(w.read) == nil {
		time.Sleep(readPause)
	}
}

// read handles the queued events, and reports whether there were any.
func (w *Watcher) read(descriptor uintptr) (hasRead bool) {
	w.lock.Lock()
	defer w.lock.Unlock()
	var buffer [32 << 10]byte
	for range 256 { // More than the kernel's queue holds. A flood must not keep the lock.
		length, _ := syscall.Read(int(descriptor), buffer[:])
		for rest := buffer[:max(0, length)]; len(rest) > 0; hasRead = true {
			watch, mask := int32(binary.NativeEndian.Uint32(rest)), binary.NativeEndian.Uint32(rest[4:])
			end := syscall.SizeofInotifyEvent + binary.NativeEndian.Uint32(rest[12:])
			w.handle(int(descriptor), watch, mask, strings.TrimRight(string(rest[syscall.SizeofInotifyEvent:end]), "\x00"))
			rest = rest[end:]
		}
		if length < len(buffer)/2 {
			break
		}
	}
	return hasRead
}

func (w *Watcher) handle(descriptor int, watch int32, mask uint32, name string) {
	folder, isKnown := w.folders[watch]
	path, isFolder, now := filepath.Join(folder, name), mask&syscall.IN_ISDIR != 0, time.Now()
	switch {
	case mask&syscall.IN_Q_OVERFLOW != 0:
		w.count, w.hasMissed, w.history.changedAt = w.count+1, true, now
		for _, root := range w.history.Roots {
			w.add(descriptor, root, false)
		}
		return
	case mask&syscall.IN_IGNORED != 0:
		delete(w.folders, watch)
		return
	case !isKnown || name == "" || isFolder && w.skips(path):
		return
	case mask&(syscall.IN_DELETE|syscall.IN_MOVED_FROM) != 0:
		w.hasMissed = w.hasMissed || isFolder && mask&syscall.IN_MOVED_FROM != 0 // Its entries get no events.
		w.history.removed(path, now)
	case mask&syscall.IN_ATTRIB != 0:
	case isFolder:
		w.history.madeFolder(path, mask&syscall.IN_MOVED_TO != 0, now)
		w.add(descriptor, path, true)
	case mask&syscall.IN_MOVED_TO != 0:
		w.history.appeared(path, now)
	case mask&syscall.IN_CLOSE_WRITE != 0:
		w.history.closed(path, now)
	default:
		w.history.modified(path, now)
	}
	w.mark(path)
}

func (w *Watcher) mark(path string) {
	if w.count++; len(w.changed) < maxPaths {
		w.changed[path] = true
	} else {
		w.hasMissed = true
	}
}

// add watches a folder and those in it. The entries of a new folder may be older than its watch.
func (w *Watcher) add(descriptor int, folder string, isNew bool) {
	_ = filepath.WalkDir(folder+"/", func(path string, entry fs.DirEntry, err error) error {
		switch path = filepath.Clean(path); {
		case err != nil:
			return nil
		case entry.IsDir() && w.skips(path):
			return fs.SkipDir
		case entry.IsDir():
			if watch, err := syscall.InotifyAddWatch(descriptor, path, watchedEvents); err == nil {
				w.folders[int32(watch)] = path
			} else if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.ENOMEM) {
				w.isBlind = true
			}
		case isNew:
			w.history.found(path, time.Now())
		case len(w.history.versions) < maxSized:
			w.history.versions[path] = versionOf(path)
		}
		if isNew {
			w.mark(path)
		}
		return nil
	})
}
