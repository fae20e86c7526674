package sealed

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// maxHeldFiles limits how many files a snapshot keeps open. Any others are opened by path when they are read.
const maxHeldFiles = 16_384

// maxBufferedBytes limits how much file content a snapshot copies into memory.
const maxBufferedBytes = 8 << 20

// heldFile preserves a file's content as it was when listed, until the snapshot has read it.
//
// Keeping the file open protects against renames and deletions. A read lease (fcntl(2)) protects against
// rewrites: the kernel blocks the writer while the agent copies the unread bytes to a scratch file.
//
// A file that is already open for writing cannot be leased, so a small one is read into memory at once. A
// large one is captured correctly only if the writer does nothing but append.
type heldFile struct {
	listedVersion stamp
	endsChecksum  uint32
	hasWriter     bool
	// content is set if the file was read into memory instead of being kept open.
	content []byte
	// scratchDir is the folder to which the file is copied when a process tries to open it for writing.
	scratchDir string
	// unread is the offset of the first byte that the snapshot has yet to read.
	unread atomic.Int64

	lock sync.RWMutex // lock guards the fields below.
	// file is nil once it has been released.
	file        *os.File
	isCopy      bool
	isCorrupted bool
}

// leasedFiles is the set of files with a read lease. It is searched on each SIGIO, because the signal does
// not say which lease is being broken.
var leasedFiles = struct {
	sync.Mutex
	files map[*heldFile]bool
}{files: map[*heldFile]bool{}}

// startLeaseBreakHandler starts the goroutine that copies a leased file as soon as a writer wants to open it.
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

// holdFile opens a file and protects its content from changes, or returns nil if it cannot be opened. On a
// file system without leases, a large file is not protected from being rewritten in place.
func holdFile(file *treeFile, scratchDir string, mayBuffer bool) *heldFile {
	open, err := piece{file: file}.open()
	if err != nil {
		return nil
	}
	held := &heldFile{
		listedVersion: file.listed,
		scratchDir:    scratchDir,
		file:          open,
		endsChecksum:  checksumEnds(open, file.Size),
	}
	startLeaseBreakHandler()
	leasedFiles.Lock()
	_, err = fcntl(open, syscall.F_SETLEASE, syscall.F_RDLCK)
	held.hasWriter = errors.Is(err, syscall.EAGAIN)
	// Release the lease on a sparse file, because a scratch copy would fill in the file's holes.
	if err == nil && scratchDir != "" && !file.sparse {
		leasedFiles.files[held] = true
	} else if err == nil {
		_, _ = fcntl(open, syscall.F_SETLEASE, syscall.F_UNLCK)
	}
	leasedFiles.Unlock()
	file.isOpen, file.sample = held.hasWriter, held.endsChecksum
	// A later write may leave the modification time unchanged, if the write uses mmap or falls within the
	// same clock tick. A nonzero variant keeps later snapshots from mistaking this version for the final one.
	if held.hasWriter || time.Since(time.Unix(0, file.listed.changed)).Abs() < clockTick {
		file.variant = 1
	}
	if err != nil && mayBuffer && file.Size < ownParts {
		content := make([]byte, file.Size)
		if _, err := open.ReadAt(content, 0); err == nil {
			held.release()
			held.content = content
			if held.hasWriter {
				file.variant = sumOf(content) | 1
			}
		}
	}
	return held
}

// isLeaseBreaking reports whether a writer is waiting for the file's lease to be released.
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

// copyAndReleaseLease copies the unread bytes to a scratch file, and then unblocks the waiting writer. If
// that takes over 45 seconds, the kernel unblocks the writer by itself, and the copy may be corrupted.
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

// wasOverwritten reports whether the file's content has changed since it was listed. Appends do not count.
func (h *heldFile) wasOverwritten() bool {
	info, err := h.file.Stat()
	if err != nil || info.Size() < h.listedVersion.size {
		return true
	}
	if stampOf(info).withoutCtime() == h.listedVersion.withoutCtime() || h.hasWriter {
		return false
	}
	wasAppendedTo := info.Size() > h.listedVersion.size && checksumEnds(h.file, h.listedVersion.size) == h.endsChecksum
	return !wasAppendedTo
}

// ReadAt implements io.ReaderAt for the content that the file had when it was listed.
func (h *heldFile) ReadAt(buffer []byte, offset int64) (int, error) {
	if h.content != nil {
		return bytes.NewReader(h.content).ReadAt(buffer, offset)
	}
	h.lock.RLock()
	defer h.lock.RUnlock()
	return h.file.ReadAt(buffer, offset)
}

// release closes the file, and reports whether its content stayed intact while it was held.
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

// hasChanged releases the file, and reports whether it may have changed between being listed and being read.
func (f *treeFile) hasChanged() bool {
	if f.held != nil {
		return !f.held.release()
	}
	now, err := f.root.Lstat(f.Path)
	return err != nil || stampOf(now) != f.listed
}

// listAndHold lists the folder, and calls holdFile for each file that the next snapshot must read. If there
// are more than maxHeldFiles such files, the largest take priority.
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
	// Among small files, prefer the newest, because they are the most likely to change again.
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
		file.held = holdFile(file, scratchDir, buffered < maxBufferedBytes)
		if file.held != nil {
			l.held = append(l.held, file.held)
			buffered += len(file.held.content)
		}
	}
}

// release closes all files that the listing holds. The listing may be nil.
func (l *listing) release() {
	if l != nil {
		for _, file := range l.held {
			file.release()
		}
	}
}
