package sealed

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// mostHeld bounds the open files of one snapshot. The others are read by their paths.
const mostHeld = 16_384

// mostBuffered bounds the bytes of one snapshot's files that lie in memory.
const mostBuffered = 8 << 20

// stamp tells the versions of a file apart.
type stamp struct {
	inode          uint64
	size, modified int64 // Bytes, and Unix nanoseconds.
}

func stampOf(info fs.FileInfo) stamp {
	return stamp{info.Sys().(*syscall.Stat_t).Ino, info.Size(), info.ModTime().UnixNano()}
}

// heldFile keeps a file's content as it was listed. The open file outlives a rename or a removal. A lease (fcntl(2)) makes a program
// that opens it for writing wait, until the part that has not been read lies in a copy. A file that is open for writing
// already gets no lease: a small one is read at once, and a large one is only right if its writer appends.
type heldFile struct {
	listed  stamp
	sample  uint32
	isOpen  bool
	content []byte       // If it was read at once.
	spare   string       // The folder for the copy.
	unread  atomic.Int64 // Where the bytes begin that are still needed.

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

// hold returns nil if the file cannot be opened. Where the file system has no leases, a rewrite in place spoils a large file.
func hold(file *treeFile, spare string, mayBuffer bool) *heldFile {
	open, err := piece{file: file}.open()
	if err != nil {
		return nil
	}
	held := &heldFile{listed: file.listed, spare: spare, file: open, sample: sampleIn(open, file.Size)}
	followLeases()
	leased.Lock()
	_, err = control(open, syscall.F_SETLEASE, syscall.F_RDLCK)
	held.isOpen = errors.Is(err, syscall.EAGAIN)
	if err == nil && spare != "" && !file.sparse { // A copy would fill the holes.
		leased.files[held] = true
	} else if err == nil {
		_, _ = control(open, syscall.F_SETLEASE, syscall.F_UNLCK)
	}
	leased.Unlock()
	file.isOpen, file.sample = held.isOpen, held.sample
	// The next write may leave the date as it is: through mmap, or within one tick of the clock.
	if held.isOpen || time.Since(time.Unix(0, file.listed.modified)).Abs() < clockTick {
		file.variant = 1
	}
	if err != nil && mayBuffer && file.Size < ownParts {
		content := make([]byte, file.Size)
		if _, err := open.ReadAt(content, 0); err == nil {
			held.release()
			if held.content = content; held.isOpen {
				file.variant = sumOf(content) | 1
			}
		}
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
	if err != nil || info.Size() < h.listed.size {
		return true
	}
	return stampOf(info) != h.listed && !h.isOpen && (info.Size() == h.listed.size || sampleIn(h.file, h.listed.size) != h.sample)
}

// ReadAt reads the content as it was listed.
func (h *heldFile) ReadAt(into []byte, offset int64) (int, error) {
	if h.content != nil {
		return bytes.NewReader(h.content).ReadAt(into, offset)
	}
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

// hasChanged tells whether what was read of a file may differ from what was listed.
func (f *treeFile) hasChanged() bool {
	if f.held != nil {
		return !f.held.release()
	}
	now, err := f.root.Lstat(f.Path)
	return err != nil || stampOf(now) != f.listed
}

// listAndHold holds the files that the next snapshot has to read, the largest first.
func (f *Folder) listAndHold(wish Wish) (*listing, error) {
	l, err := f.list(wish)
	if err != nil {
		return nil, err
	}
	var unread []*treeFile
	for _, pieces := range divide(l.Files) {
		if _, isKnown := f.parts[identityOf(pieces)]; !isKnown {
			for _, one := range pieces {
				unread = append(unread, one.file)
			}
		}
	}
	// Of the small files, the newest are the likeliest to change again.
	slices.Reverse(unread)
	unread = slices.Compact(unread)
	slices.SortStableFunc(unread, func(a, b *treeFile) int { return int(b.Size/ownParts - a.Size/ownParts) })
	l.hold(unread[:min(len(unread), mostHeld)], f.Spare)
	return l, nil
}

func (l *listing) hold(files []*treeFile, spare string) {
	buffered := 0
	for _, file := range files {
		if file.Size == 0 {
			continue
		}
		if file.held = hold(file, spare, buffered < mostBuffered); file.held != nil {
			l.held, buffered = append(l.held, file.held), buffered+len(file.held.content)
		}
	}
}

func (l *listing) release() {
	if l != nil {
		for _, file := range l.held {
			file.release()
		}
	}
}
