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
const maxHeldFiles = 16_384

// mostBuffered bounds the bytes of one snapshot's files that lie in memory.
const maxBufferedBytes = 8 << 20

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
	listedVersion  stamp
	endsChecksum  uint32
	hasWriter  bool
	content []byte       // If it was read at once.
	scratchDir   string       // The folder for the copy.
	unread  atomic.Int64 // Where the bytes begin that are still needed.

	lock      sync.RWMutex // Guards the fields below.
	file      *os.File     // nil after the release.
	isCopy    bool
	isCorrupted bool
}

// leased has the files with a lease. The kernel does not say which one it wants back.
var leasedFiles = struct {
	sync.Mutex
	files map[*heldFile]bool
}{files: map[*heldFile]bool{}}

var startLeaseBreakHandler = sync.OnceFunc(func() {
	leaseBreaks := make(chan os.Signal, 1)
	signal.Notify(leaseBreaks, syscall.SIGIO)
	go func() {
		for range leaseBreaks {
			leasedFiles.Lock()
			files := slices.Collect(maps.Keys(leasedFiles.files))
			leasedFiles.Unlock()
			for _, held := range files {
				if held.isLeaseBreaking() {
					held.untrackLease()
					go held.copyAndReleaseLease()
				}
			}
		}
	}()
})

func fcntl(file *os.File, command, argument int) (result int, err error) {
	raw, err := file.SyscallConn()
	if err != nil {
		return 0, err
	}
	var errno syscall.Errno
	if err := raw.Control(func(fd uintptr) {
		var value uintptr
		value, _, errno = syscall.Syscall(syscall.SYS_FCNTL, fd, uintptr(command), uintptr(argument))
		result = int(value)
	}); err != nil {
		return 0, err
	}
	if errno != 0 {
		return 0, errno
	}
	return result, nil
}

// hold returns nil if the file cannot be opened. Where the file system has no leases, a rewrite in place spoils a large file.
func holdFile(file *treeFile, scratchDir string, mayBuffer bool) *heldFile {
	open, err := piece{file: file}.open()
	if err != nil {
		return nil
	}
	held := &heldFile{listedVersion: file.listed, scratchDir: scratchDir, file: open, endsChecksum: checksumEnds(open, file.Size)}
	startLeaseBreakHandler()
	leasedFiles.Lock()
	_, err = fcntl(open, syscall.F_SETLEASE, syscall.F_RDLCK)
	held.hasWriter = errors.Is(err, syscall.EAGAIN)
	if err == nil && scratchDir != "" && !file.sparse { // A copy would fill the holes.
		leasedFiles.files[held] = true
	} else if err == nil {
		_, _ = fcntl(open, syscall.F_SETLEASE, syscall.F_UNLCK)
	}
	leasedFiles.Unlock()
	file.isOpen, file.sample = held.hasWriter, held.endsChecksum
	// The next write may leave the date as it is: through mmap, or within one tick of the clock.
	if held.hasWriter || time.Since(time.Unix(0, file.listed.modified)).Abs() < clockTick {
		file.variant = 1
	}
	if err != nil && mayBuffer && file.Size < ownParts {
		content := make([]byte, file.Size)
		if _, err := open.ReadAt(content, 0); err == nil {
			held.release()
			if held.content = content; held.hasWriter {
				file.variant = sumOf(content) | 1
			}
		}
	}
	return held
}

func (h *heldFile) isLeaseBreaking() bool {
	h.lock.RLock()
	defer h.lock.RUnlock()
	if h.file == nil {
		return false
	}
	lease, err := fcntl(h.file, syscall.F_GETLEASE, 0)
	return err == nil && lease != syscall.F_RDLCK
}

func (h *heldFile) untrackLease() {
	leasedFiles.Lock()
	defer leasedFiles.Unlock()
	delete(leasedFiles.files, h)
}

// copyAside lets a writer go on. The kernel does that by itself after 45 s, and the file is then spoiled.
func (h *heldFile) copyAndReleaseLease() {
	h.lock.Lock()
	defer h.lock.Unlock()
	if h.file == nil {
		return
	}
	scratch, err := os.CreateTemp(h.scratchDir, "held-")
	if err == nil {
		os.Remove(scratch.Name())
		_, _ = scratch.Seek(h.unread.Load(), io.SeekStart)
		_, _ = h.file.Seek(h.unread.Load(), io.SeekStart)
		_, err = io.Copy(scratch, h.file)
	}
	h.isCorrupted = err != nil || h.wasOverwritten()
	_, _ = fcntl(h.file, syscall.F_SETLEASE, syscall.F_UNLCK)
	if scratch != nil {
		h.file.Close()
		h.file, h.isCopy = scratch, true
	}
}

func (h *heldFile) wasOverwritten() bool {
	info, err := h.file.Stat()
	if err != nil || info.Size() < h.listedVersion.size {
		return true
	}
	return stampOf(info) != h.listedVersion && !h.hasWriter && (info.Size() == h.listedVersion.size || checksumEnds(h.file, h.listedVersion.size) != h.endsChecksum)
}

// ReadAt reads the content as it was listed.
func (h *heldFile) ReadAt(buffer []byte, offset int64) (int, error) {
	if h.content != nil {
		return bytes.NewReader(h.content).ReadAt(buffer, offset)
	}
	h.lock.RLock()
	defer h.lock.RUnlock()
	return h.file.ReadAt(buffer, offset)
}

// release closes the file. It returns whether all that was read is what was listed.
func (h *heldFile) release() (isIntact bool) {
	h.untrackLease()
	h.lock.Lock()
	defer h.lock.Unlock()
	if h.file != nil {
		h.isCorrupted = h.isCorrupted || !h.isCopy && h.wasOverwritten()
		h.file.Close()
		h.file = nil
	}
	return !h.isCorrupted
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
func (f *Folder) listAndHold(options Wish) (*listing, error) {
	l, err := f.list(options)
	if err != nil {
		return nil, err
	}
	var unread []*treeFile
	for _, pieces := range divide(l.Files) {
		if _, isKnown := f.parts[identityOf(pieces)]; !isKnown {
			for _, piece := range pieces {
				unread = append(unread, piece.file)
			}
		}
	}
	// Of the small files, the newest are the likeliest to change again.
	slices.Reverse(unread)
	unread = slices.Compact(unread)
	slices.SortStableFunc(unread, func(a, b *treeFile) int { return int(b.Size/ownParts - a.Size/ownParts) })
	l.holdFiles(unread[:min(len(unread), maxHeldFiles)], f.Spare)
	return l, nil
}

func (l *listing) holdFiles(files []*treeFile, scratchDir string) {
	buffered := 0
	for _, file := range files {
		if file.Size == 0 {
			continue
		}
		if file.held = holdFile(file, scratchDir, buffered < maxBufferedBytes); file.held != nil {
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
