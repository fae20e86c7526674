package sealed

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
)

// errChanged means that a program changed a file that nothing protected.
var errChanged = errors.New("it changed during the copy")

// preserved keeps one version of a file readable until every snapshot that needs the version has read it.
//
// A file that no program has open for writing stays where it is. Keeping it open protects against renames and
// deletions, and a lease protects against rewrites (see leases.go). Any other file is copied at once (see
// local_copies.go).
type preserved struct {
	version      stamp
	variant      uint64
	endsChecksum uint32
	hasWriter    bool
	// unread is the offset of the first byte that is still needed, unless wasShared is set.
	unread atomic.Int64
	// isCommitted is true if a commit depends on this version.
	isCommitted atomic.Bool
	// closed is closed when the last user has released the version.
	closed chan struct{}
	// users and wasShared are guarded by the lock of preservedVersions.
	users     int
	wasShared bool

	lock sync.RWMutex // lock guards the fields below.
	// The bytes are in one of three places: in content, in local from localOffset on, or in original.
	content     []byte
	local       *localCopy
	localOffset int64
	original    *os.File
	// firstByte is the offset at which a partial local copy begins.
	firstByte int64
	isLeased  bool
	// failure says why the bytes may differ from the version.
	failure error
}

// preservedVersions lets hard links and overlapping snapshots share one lease or local copy.
var preservedVersions = struct {
	sync.Mutex
	byStamp map[stamp]*preserved
}{byStamp: map[stamp]*preserved{}}

// heldFile is one listing's reference to a preserved version.
type heldFile struct {
	*preserved
	isReleased atomic.Bool
}

// holdShared returns a new reference to a version, or nil if the version is not preserved yet.
func holdShared(version stamp) *heldFile {
	preservedVersions.Lock()
	defer preservedVersions.Unlock()
	found := preservedVersions.byStamp[version]
	if found == nil {
		return nil
	}
	found.users++
	found.wasShared = true
	return &heldFile{preserved: found}
}

// share makes the version available to holdShared.
func (p *preserved) share() {
	preservedVersions.Lock()
	defer preservedVersions.Unlock()
	preservedVersions.byStamp[p.version] = p
}

// unshare reverses share. The caller must hold the lock of preservedVersions.
func (p *preserved) unshare() {
	if preservedVersions.byStamp[p.version] == p {
		delete(preservedVersions.byStamp, p.version)
	}
}

// ReadAt implements io.ReaderAt for the content that the file had when it was listed.
func (p *preserved) ReadAt(buffer []byte, offset int64) (int, error) {
	p.lock.RLock()
	defer p.lock.RUnlock()
	switch {
	case offset < p.firstByte:
		return 0, io.EOF
	case p.content != nil:
		return bytes.NewReader(p.content).ReadAt(buffer, offset)
	case p.local != nil:
		return p.local.ReadAt(buffer, p.localOffset+offset)
	}
	return p.original.ReadAt(buffer, offset)
}

// isHole reports whether a piece of a large file takes no disk space.
func (p *preserved) isHole(part piece) bool {
	p.lock.RLock()
	defer p.lock.RUnlock()
	if p.local != nil {
		return part.offset >= p.firstByte && part.isHoleIn(p.local.File)
	}
	return p.original != nil && part.isHoleIn(p.original)
}

// check returns an error if the bytes that were read so far may not be those of the version.
func (p *preserved) check() error {
	p.lock.Lock()
	defer p.lock.Unlock()
	if p.original != nil && p.failure == nil && !p.isLeased && !hasVersion(p.original, p.version) {
		p.failure = errChanged
	}
	return p.failure
}

func hasVersion(file *os.File, version stamp) bool {
	info, err := file.Stat()
	return err == nil && stampOf(info) == version
}

// release gives up the reference. Further calls do nothing.
func (h *heldFile) release() {
	if h.isReleased.Swap(true) {
		return
	}
	preservedVersions.Lock()
	h.users--
	isLast := h.users == 0
	if isLast {
		h.unshare()
	}
	preservedVersions.Unlock()
	if isLast {
		h.close()
	}
}

func (p *preserved) close() {
	_ = p.check()
	p.lock.Lock()
	defer p.lock.Unlock()
	p.closeOriginal()
	p.local.release()
	bufferedBytes.Add(-int64(len(p.content)))
	p.content, p.local = nil, nil
	close(p.closed)
}

// closeOriginal unblocks any writer that waits for the lease. The caller must hold p.lock.
func (p *preserved) closeOriginal() {
	if p.original != nil {
		p.endLease()
		p.original.Close()
		p.original = nil
	}
}

// check returns an error if what was read of the file may not be the listed version.
func (f *treeFile) check() error {
	if f.held != nil {
		if err := f.held.check(); err != nil || f.Size == f.listed.size {
			return err
		}
	} else if now, err := f.root.Lstat(f.Path); err == nil && stampOf(now) == f.listed {
		return nil
	}
	return errChanged
}

// release gives up all files that the listing holds. The listing may be nil.
func (l *listing) release() {
	if l != nil {
		for _, file := range l.held {
			file.release()
		}
	}
}
