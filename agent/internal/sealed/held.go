package sealed

import (
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
)

// mostHeld bounds the open files of one snapshot. The others are read by their paths.
const mostHeld = 16_384

// heldFile keeps a file's content as it was listed. The open file outlives a rename or a removal. A lease (fcntl(2)) makes a program
// that opens it for writing wait, until the part that has not been read lies in a copy.
type heldFile struct {
	listed stamp
	spare  string       // The folder for the copy.
	unread atomic.Int64 // Where the bytes begin that are still needed.

	lock      sync.RWMutex // Guards the fields below.
	file      *os.File     // nil after the release.
	isCopy    bool
	isSpoiled bool
}

// leased has the files with a lease. The kernel does not say which one it wants back.
var leased = struct {
	sync.Mutex
	files map[*heldFile]bool
}{files: map[*heldFile]bool{}}

var followLeases = sync.OnceFunc(func() {
	wanted := make(chan os.Signal, 1)
	signal.Notify(wanted, syscall.SIGIO)
	go func() {
		for range wanted {
			leased.Lock()
			files := slices.Collect(maps.Keys(leased.files))
			leased.Unlock()
			for _, held := range files {
				if held.isWanted() {
					held.forget()
					go held.copyAside()
				}
			}
		}
	}()
})

func control(file *os.File, command, argument int) (result int, err error) {
	raw, err := file.SyscallConn()
	if err != nil {
		return 0, err
	}
	var failed syscall.Errno
	if err := raw.Control(func(number uintptr) {
		var value uintptr
		value, _, failed = syscall.Syscall(syscall.SYS_FCNTL, number, uintptr(command), uintptr(argument))
		result = int(value)
	}); err != nil {
		return 0, err
	}
	if failed != 0 {
		return 0, failed
	}
	return result, nil
}

// hold returns nil if the file is no longer as it was listed. Where the file system has no leases, a rewrite in place spoils it.
func hold(file *treeFile, spare string) *heldFile {
	open, err := piece{file: file}.open()
	if err != nil {
		return nil
	}
	held := &heldFile{listed: file.listed, spare: spare, file: open}
	if spare != "" && !file.sparse { // A copy would fill the holes.
		followLeases()
		leased.Lock()
		if _, err := control(open, syscall.F_SETLEASE, syscall.F_RDLCK); err == nil {
			leased.files[held] = true
		}
		leased.Unlock()
	}
	if held.differs() {
		held.release()
		return nil
	}
	return held
}

func (h *heldFile) isWanted() bool {
	h.lock.RLock()
	defer h.lock.RUnlock()
	if h.file == nil {
		return false
	}
	lease, err := control(h.file, syscall.F_GETLEASE, 0)
	return err == nil && lease != syscall.F_RDLCK
}

func (h *heldFile) forget() {
	leased.Lock()
	defer leased.Unlock()
	delete(leased.files, h)
}

// copyAside lets a writer go on. The kernel does that by itself after 45 s, and the file is then spoiled.
func (h *heldFile) copyAside() {
	h.lock.Lock()
	defer h.lock.Unlock()
	if h.file == nil {
		return
	}
	aside, err := os.CreateTemp(h.spare, "held-")
	if err == nil {
		os.Remove(aside.Name())
		_, _ = aside.Seek(h.unread.Load(), io.SeekStart)
		_, _ = h.file.Seek(h.unread.Load(), io.SeekStart)
		_, err = io.Copy(aside, h.file)
	}
	h.isSpoiled = err != nil || h.differs()
	_, _ = control(h.file, syscall.F_SETLEASE, syscall.F_UNLCK)
	if aside != nil {
		h.file.Close()
		h.file, h.isCopy = aside, true
	}
}

func (h *heldFile) differs() bool {
	info, err := h.file.Stat()
	return err != nil || stampOf(info) != h.listed
}

// ReadAt reads the content as it was listed.
func (h *heldFile) ReadAt(into []byte, offset int64) (int, error) {
	h.lock.RLock()
	defer h.lock.RUnlock()
	return h.file.ReadAt(into, offset)
}

// release closes the file. It returns whether all that was read is what was listed.
func (h *heldFile) release() (isIntact bool) {
	h.forget()
	h.lock.Lock()
	defer h.lock.Unlock()
	if h.file != nil {
		h.isSpoiled = h.isSpoiled || !h.isCopy && h.differs()
		h.file.Close()
		h.file = nil
	}
	return !h.isSpoiled
}

// holdFiles holds the whole files that the next snapshot has to read, the largest first.
func (f *Folder) holdFiles(l *listing) {
	var changed []*treeFile
	for _, file := range l.Files {
		last := f.copies[file.location()]
		if file.Size > 0 && file.earlier == nil && !file.isOmitted && !file.Unfinished && !file.isBulk && !l.logs[file.location()] &&
			(last == nil || !last.matches(file)) {
			changed = append(changed, file)
		}
	}
	slices.SortFunc(changed, func(a, b *treeFile) int { return int(b.Size - a.Size) })
	for _, file := range changed[:min(len(changed), mostHeld)] {
		file.sample = sampleOf(file.root, file.Path, file.Size)
		if file.held = hold(file, f.Spare); file.held != nil {
			l.held = append(l.held, file.held)
		}
	}
}
