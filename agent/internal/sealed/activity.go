package sealed

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// These bound the memory.
	mostWrites = 1024
	mostPaths  = 1 << 16
)

const watched = syscall.IN_OPEN | syscall.IN_CLOSE_WRITE | syscall.IN_MOVE | syscall.IN_CREATE | syscall.IN_DONT_FOLLOW | syscall.IN_ONLYDIR

// write is the time in which a file was open for writing, or the moment in which it got its name.
type write struct {
	path         string
	began, ended time.Time
}

// opening is when a file was made, or else when it was last opened. The kernel does not say whether that was for writing.
type opening struct {
	since time.Time
	isNew bool
}

// activity follows when a command writes which files of a folder, by inotify(7). It leaves out logs and numbered folders.
type activity struct {
	dir    string
	events *os.File

	lock     sync.Mutex // Guards the fields below.
	folders  map[int32]string
	opened   map[string]opening
	found    map[string]stamp // Files that were whole when their folder appeared. Their events may still come.
	counts   map[string]int   // Writes by series.
	versions map[string]int   // Writes by path, since a file last left it by a rename.
	writes   []write          // The newest, by their ends.
}

// follow returns nil if the kernel cannot report the writes.
func follow(dir string) *activity {
	number, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err != nil {
		return nil
	}
	a := &activity{
		dir: dir, events: os.NewFile(uintptr(number), "inotify"),
		folders: map[int32]string{}, opened: map[string]opening{}, found: map[string]stamp{}, counts: map[string]int{},
		versions: map[string]int{},
	}
	a.watch(number, ".", false)
	raw, _ := a.events.SyscallConn()
	go raw.Read(func(number uintptr) bool {
		a.read(int(number))
		return false
	})
	return a
}

func (a *activity) stop() {
	if a != nil {
		a.events.Close()
	}
}

// catchUp takes the events that have not been read yet.
func (a *activity) catchUp() {
	raw, _ := a.events.SyscallConn()
	_ = raw.Control(func(number uintptr) { a.read(int(number)) })
}

func (a *activity) read(number int) {
	a.lock.Lock()
	defer a.lock.Unlock()
	var buffer [16 << 10]byte
	for {
		length, err := syscall.Read(number, buffer[:])
		if err != nil || length <= 0 {
			return
		}
		for rest := buffer[:length]; len(rest) > 0; {
			folder, mask := int32(binary.NativeEndian.Uint32(rest)), binary.NativeEndian.Uint32(rest[4:])
			end := syscall.SizeofInotifyEvent + binary.NativeEndian.Uint32(rest[12:])
			name := strings.TrimRight(string(rest[syscall.SizeofInotifyEvent:end]), "\x00")
			if rest = rest[end:]; mask&syscall.IN_IGNORED != 0 {
				delete(a.folders, folder)
			} else if parent, isKnown := a.folders[folder]; isKnown {
				a.note(number, path.Join(parent, name), mask)
			}
		}
	}
}

func (a *activity) note(number int, name string, mask uint32) {
	switch {
	case mask&syscall.IN_ISDIR != 0:
		if mask&(syscall.IN_CREATE|syscall.IN_MOVED_TO) != 0 {
			a.watch(number, name, true)
		}
	case isRecord(name):
	case mask&syscall.IN_MOVED_FROM != 0:
		delete(a.versions, name)
	case mask&(syscall.IN_CREATE|syscall.IN_OPEN) != 0:
		if len(a.opened) == mostPaths {
			clear(a.opened)
		}
		if isNew := mask&syscall.IN_CREATE != 0; isNew || !a.opened[name].isNew {
			a.opened[name] = opening{time.Now(), isNew}
		}
	default:
		opened, wasOpened := a.opened[name]
		seen, wasFound := a.found[name]
		delete(a.opened, name)
		delete(a.found, name)
		if info, err := os.Lstat(filepath.Join(a.dir, name)); wasFound && err == nil && stampOf(info) == seen {
			return
		}
		began := time.Now()
		if wasOpened && mask&syscall.IN_CLOSE_WRITE != 0 {
			began = opened.since
		}
		a.add(write{name, began, time.Now()})
	}
}

func (a *activity) add(done write) {
	if _, isKnown := a.counts[seriesOf(done.path)]; isKnown || len(a.counts) < mostPaths {
		a.counts[seriesOf(done.path)]++
	}
	if len(a.versions) == mostPaths {
		clear(a.versions)
	}
	a.versions[done.path]++
	a.writes = append(a.writes[max(0, len(a.writes)-mostWrites):], done)
}

// watch follows a folder and those in it. The whole files of a new folder count as written.
func (a *activity) watch(number int, folder string, isNew bool) {
	_ = fs.WalkDir(os.DirFS(a.dir), folder, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case entry.IsDir():
			if numbered, _, _ := numberedAt(name); numbered != "" {
				return fs.SkipDir
			}
			if watch, err := syscall.InotifyAddWatch(number, filepath.Join(a.dir, name), watched); err == nil {
				a.folders[int32(watch)] = name
			}
		case isNew && entry.Type().IsRegular() && !isRecord(name) && len(a.found) < mostPaths:
			if info, err := entry.Info(); err == nil && a.found[name] != stampOf(info) && !isOpenForWriting(filepath.Join(a.dir, name)) {
				a.found[name] = stampOf(info)
				a.add(write{name, time.Now(), time.Now()})
			}
		}
		return nil
	})
}

// isOpenForWriting asks the kernel, which gives no lease on such a file.
func isOpenForWriting(name string) bool {
	file, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer file.Close()
	followLeases()
	_, err = control(file, syscall.F_SETLEASE, syscall.F_RDLCK)
	return errors.Is(err, syscall.EAGAIN)
}

// history is what a command has written, without the files that are half-written now.
type history struct {
	counts, versions map[string]int
	writes           []write
	// halfSince is when the first of the half-written files was opened. Zero: there are none.
	halfSince time.Time
	// isRewriting: one of them was whole before.
	isRewriting bool
}

// hasWritten tells whether the command has finished a file at this path.
func (a *activity) hasWritten(name string) bool {
	if a == nil {
		return false
	}
	a.catchUp()
	a.lock.Lock()
	defer a.lock.Unlock()
	return a.versions[name] > 0
}

// history takes the half-written files, each with whether the last checkpoint lacks it.
func (a *activity) history(half map[string]bool, hasEnded bool) (h history) {
	h.counts = map[string]int{}
	if a == nil {
		return h
	}
	a.catchUp()
	a.lock.Lock()
	defer a.lock.Unlock()
	maps.Copy(h.counts, a.counts)
	h.writes, h.versions = slices.Clone(a.writes), maps.Clone(a.versions)
	for name, isUncopied := range half {
		since, versions := a.opened[name].since, a.versions[name]
		for at := len(h.writes) - 1; at >= 0 && hasEnded && !a.opened[name].isNew; at-- {
			if h.writes[at].path == name { // The death of its writer has closed it.
				since, h.writes = h.writes[at].began, slices.Delete(h.writes, at, at+1)
				h.counts[seriesOf(name)]--
				versions--
				break
			}
		}
		h.isRewriting = h.isRewriting || isUncopied && versions > 0
		if !since.IsZero() && (h.halfSince.IsZero() || since.Before(h.halfSince)) {
			h.halfSince = since
		}
	}
	return h
}
