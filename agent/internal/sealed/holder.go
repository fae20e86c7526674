package sealed

import (
	"cmp"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// maxOpenFiles limits how many files a snapshot keeps open. A commit copies any others locally. An ordinary
// snapshot reads them by path, and is discarded if they have changed.
var maxOpenFiles = 16_384

// maxBufferedBytes limits the memory for small files. Buffering one spares its next writer the wait for a
// lease.
const maxBufferedBytes = 8 << 20

var bufferedBytes atomic.Int64

// holder decides how each file of a snapshot is preserved. It lasts for one attempt to find an instant.
type holder struct {
	// spare is the folder for local copies.
	spare    string
	task     Task
	isCommit bool
	// isPaused is true if no program of the task can write.
	isPaused bool
	// uncopied holds the absolute paths of open files that are not worth a local copy.
	uncopied  []string
	openFiles int
	// spool collects the small files that can be neither buffered nor leased.
	spool *localCopy
	// growing holds the newest copy of each large open file, so that an append costs only the new bytes.
	growing map[fileID]*localCopy
	// unverified holds the originals of the copies that were made while a program could write.
	unverified map[*heldFile]*os.File
	// stale is the set of files that changed between being listed and being held.
	stale map[*treeFile]bool
}

func newHolder(spare string, options Wish) *holder {
	return &holder{
		spare:      spare,
		task:       options.Task,
		isCommit:   options.IsCommit,
		growing:    map[fileID]*localCopy{},
		unverified: map[*heldFile]*os.File{},
		stale:      map[*treeFile]bool{},
	}
}

// close frees what only the holder needs. The held files stay held.
func (h *holder) close() {
	h.spool.release()
	for _, local := range h.growing {
		local.release()
	}
	for _, original := range h.unverified {
		original.Close()
	}
	h.spool, h.growing, h.unverified, h.stale = nil, nil, nil, nil
}

// unsentPieces returns the pieces that lie in chunks for which isSent is false.
func unsentPieces(files []*treeFile, isSent func(identity) bool) (unsent []piece) {
	for _, pieces := range divide(files) {
		if !isSent(identityOf(pieces)) {
			unsent = append(unsent, pieces...)
		}
	}
	return unsent
}

// holdUnsent holds the files that the next snapshot must read, and returns how many bytes it must read. known
// holds the chunks of the last snapshot.
func (h *holder) holdUnsent(l *listing, known map[identity]sealedPart) (unsentBytes int64) {
	var files []*treeFile
	// Among small files, the newest come first, because they are the most likely to change again.
	for _, piece := range slices.Backward(unsentPieces(l.Files, func(id identity) bool { return known[id].name != "" })) {
		files = append(files, piece.file)
		unsentBytes += piece.length
	}
	files = slices.Compact(files)
	slices.SortStableFunc(files, func(a, b *treeFile) int { return cmp.Compare(b.Size/ownParts, a.Size/ownParts) })
	h.holdAll(l, files, true)
	return unsentBytes
}

// holdAll holds those of the files that are not held yet. Unless isNeeded is true, it makes no copies.
func (h *holder) holdAll(l *listing, files []*treeFile, isNeeded bool) {
	for _, file := range files {
		if file.Size == 0 || file.held != nil {
			continue
		}
		if file.held = holdShared(file.listed); file.held == nil {
			file.held = h.hold(file, isNeeded)
		} else {
			h.openFiles++
		}
		if held := file.held; held != nil {
			l.held = append(l.held, held)
			file.isOpen, file.sample, file.variant = held.hasWriter, held.endsChecksum, held.variant
		}
	}
}

// hold preserves the listed version of a file. It returns nil for a file that is left to be read by path.
func (h *holder) hold(file *treeFile, isNeeded bool) *heldFile {
	mayStayOpen, isSmall := h.openFiles < maxOpenFiles, file.Size < ownParts
	isRecent := time.Since(time.Unix(0, file.listed.changed)).Abs() < clockTick
	if !mayStayOpen && !(isNeeded && (h.isCommit || isRecent)) {
		return nil
	}
	original, err := piece{file: file}.open()
	if err != nil {
		file.unreadable = errors.Is(err, fs.ErrPermission)
		h.stale[file] = !file.unreadable
		return nil
	}
	held := &heldFile{preserved: &preserved{version: file.listed, original: original, users: 1, closed: make(chan struct{})}}
	held.lock.Lock()
	defer held.lock.Unlock()
	held.hasWriter = errors.Is(held.takeLease(h), syscall.EAGAIN)
	if !held.isLeased && !isNeeded {
		held.closeOriginal()
		return nil
	}
	// A second write within the same clock tick, or one through mmap, may leave the stamp unchanged. A variant
	// keeps later snapshots from mistaking this content for the final one.
	if isRecent || !held.isLeased && (isSmall || h.isPaused || !makeCtimeReliable(original)) {
		held.variant = rand.Uint64() | 1
	}
	if !hasVersion(original, file.listed) {
		h.stale[file] = true
		held.variant = rand.Uint64() | 1
	}
	fitsMemory := isSmall && isNeeded && bufferedBytes.Load()+file.Size <= maxBufferedBytes
	switch {
	case held.isLeased && !fitsMemory && (mayStayOpen || !isSmall):
		h.openFiles++
	case isSmall:
		held.failure = h.copySmall(held.preserved, fitsMemory)
	case slices.Contains(h.uncopied, filepath.Join(file.root.Name(), file.Path)):
		held.failure = errChanged
	default:
		held.failure = h.copyLarge(held.preserved)
	}
	held.endsChecksum = checksumEnds(original, file.Size)
	switch isCopied := held.content != nil || held.local != nil; {
	case isCopied && (held.isLeased || isSmall && !held.hasWriter):
		held.closeOriginal()
	case isCopied:
		h.unverified[held], held.original = original, nil
		return held
	case !held.isLeased && held.variant == 0 && !h.isCommit:
		// Without a copy, the snapshot still succeeds if the file stays as it is.
		held.failure = nil
		return held
	}
	if held.variant == 0 && held.failure == nil {
		held.share()
	}
	return held
}

func (h *holder) copySmall(version *preserved, fitsMemory bool) (err error) {
	content := make([]byte, version.version.size)
	if _, err := version.original.ReadAt(content, 0); err != nil {
		return errChanged
	}
	if version.variant != 0 {
		version.variant = sumOf(content) | 1
	}
	if fitsMemory {
		bufferedBytes.Add(int64(len(content)))
		version.content = content
		return nil
	}
	if h.spool == nil {
		if h.spool, err = newLocalCopy(h.spare); err != nil {
			return err
		}
	}
	if version.localOffset, err = h.spool.add(content); err == nil {
		version.local = h.spool.retain()
	}
	return err
}

// copyLarge copies an open file. If the holder has copied the file before, it assumes that the file was only
// appended to, which verify checks.
func (h *holder) copyLarge(version *preserved) (err error) {
	id, size := version.version.fileID, version.version.size
	local := h.growing[id]
	if local == nil {
		if local, err = newLocalCopy(h.spare); err != nil {
			return err
		}
		h.growing[id] = local
	} else {
		version.variant = rand.Uint64() | 1
	}
	if size > local.size {
		if err := local.fill(version.original, local.size, size); err != nil {
			delete(h.growing, id)
			local.release()
			return err
		}
	}
	version.local = local.retain()
	return nil
}

// verify reports whether a file is held in the version that was listed. If a copy still equals its original
// after an instant, the copy has the bytes of that instant.
func (h *holder) verify(file *treeFile) bool {
	original, isCopy := h.unverified[file.held]
	if !isCopy {
		return !h.stale[file] && (file.held == nil || !errors.Is(file.held.check(), errChanged))
	}
	if !h.stale[file] && hasVersion(original, file.listed) && (file.variant == 0 || h.isPaused) {
		if file.variant == 0 {
			file.held.share()
		}
		return true
	}
	return startsWith(original, file.held.preserved)
}

// forget releases the files of a patch that is out of date. The patch may be nil.
func (h *holder) forget(patch *listing) {
	if patch == nil {
		return
	}
	patch.release()
	for _, held := range patch.held {
		if original := h.unverified[held]; original != nil {
			original.Close()
			delete(h.unverified, held)
		}
	}
}
