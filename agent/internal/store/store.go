// Package store keeps a node's encrypted chunks, and transfers them to and from pods, consumers and other
// nodes. The daemon starts the store, and decides which chunks are retained and who may read them. To retain
// chunks, the daemon adds them to a named set called a pin. README.md lists the calls between the daemon and
// the store.
package store

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// orphansPin names the pin that collects chunks found without a pin at start-up, so that the daemon can still
// add them to other pins.
const orphansPin = "spare/orphans"

// chunk is one encrypted file in the store. It is deleted when its last pin is removed.
type chunk struct {
	name ChunkID
	size int64
	pins []*pin
	// kinds has the kinds of its pins.
	kinds kindSet
}

// Store is a content-addressed folder of chunks. A chunk is renamed into place only after it has been
// verified and synced, so a crash never leaves a corrupt one.
type Store struct {
	dir          string
	minFreeBytes int64
	// dirLock holds the flock that keeps a second process from opening the store.
	dirLock *os.File
	// writeSlots is a semaphore that limits how many chunks wait in memory to be written to disk.
	writeSlots chan struct{}

	// lock guards the fields below, and is held while chunk files are renamed or removed.
	lock   sync.Mutex
	chunks map[ChunkID]*chunk
	pins   map[string]*pin
	usage  usageCounters
}

// Open loads the store in dir, after waiting for any other process to release it. The store refuses chunks
// that would leave less than minFreeBytes free on its disk.
func Open(dir string, minFreeBytes int64) (*Store, error) {
	s := &Store{
		dir: dir, minFreeBytes: minFreeBytes, writeSlots: make(chan struct{}, transferConcurrency()),
		chunks: map[ChunkID]*chunk{}, pins: map[string]*pin{},
	}
	var err error
	for _, folder := range []string{"parts", "pins", "new"} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(dir, folder), 0o700))
	}
	if err != nil {
		return nil, err
	}
	if s.dirLock, err = os.Open(dir); err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(s.dirLock.Fd()), syscall.LOCK_EX); err != nil {
		return nil, err
	}
	tempFiles, _ := filepath.Glob(filepath.Join(dir, "new", "*"))
	for _, tempFile := range tempFiles {
		os.Remove(tempFile)
	}
	return s, errors.Join(s.loadChunks(), s.loadPins())
}

// Close lets another process open the folder.
func (s *Store) Close() error { return s.dirLock.Close() }

// transferConcurrency returns how many chunks are transferred at once. It is about twice the number of cores,
// because half of the transfers are waiting for I/O.
func transferConcurrency() int { return min(2*runtime.GOMAXPROCS(0)+2, 64) }

func (s *Store) loadChunks() error {
	files, err := os.ReadDir(filepath.Join(s.dir, "parts"))
	for _, file := range files {
		var name ChunkID
		if info, err := file.Info(); err == nil && name.UnmarshalText([]byte(file.Name())) == nil {
			s.chunks[name] = &chunk{name: name, size: info.Size()}
		}
	}
	return err
}

func (s *Store) chunkPath(name ChunkID) string {
	return filepath.Join(s.dir, "parts", name.String()[len("0x"):])
}

func (s *Store) newTempPath() string { return filepath.Join(s.dir, "new", rand.Text()) }

var copyBufferPool = sync.Pool{New: func() any { return new([256 << 10]byte) }}

// Put verifies content against its name, stores it as a chunk, and adds it to a pin.
func (s *Store) Put(pin string, name ChunkID, size int64, content io.Reader) error {
	if size < 0 || size > maxChunkBytes {
		return codedErrorf("BLOB_CORRUPT", "A part has %d bytes, at most %d.", size, maxChunkBytes)
	}
	file, err := s.createTemp(size)
	if err != nil {
		return err
	}
	defer file.Close()
	return s.verifyAndCommit(pin, name, file, content, file)
}

// putUnverified is like Put for a chunk whose name this process has just computed.
func (s *Store) putUnverified(pin string, name ChunkID, content []byte) error {
	file, err := s.createTemp(int64(len(content)))
	if err != nil {
		return err
	}
	defer file.Close()
	defer os.Remove(file.Name())
	if _, err := file.Write(content); err != nil {
		return err
	}
	return s.commit(pin, name, file, int64(len(content)))
}

// createTemp creates the file for a new chunk, if the disk has room for it.
func (s *Store) createTemp(size int64) (*os.File, error) {
	var disk syscall.Statfs_t
	if syscall.Statfs(s.dir, &disk) == nil && int64(disk.Bavail)*disk.Bsize-size < s.minFreeBytes {
		return nil, codedErrorf("DISK_FULL", "The node's disk is nearly full.")
	}
	return os.OpenFile(s.newTempPath(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// PutFile is like Put for a file that is already in the store's folder `new`. The file is moved, not copied.
func (s *Store) PutFile(pin string, name ChunkID, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return s.verifyAndCommit(pin, name, file, file, io.Discard)
}

// verifyAndCommit hashes content while copying it to out. If the hash matches name, file is renamed into
// place and pinned. Otherwise file is deleted.
func (s *Store) verifyAndCommit(pin string, name ChunkID, file *os.File, content io.Reader, out io.Writer) error {
	defer os.Remove(file.Name())
	buffer := copyBufferPool.Get().(*[256 << 10]byte)
	defer copyBufferPool.Put(buffer)
	hash, size := sha256.New(), int64(0)
	for isLast := false; !isLast && size <= maxChunkBytes; {
		length, err := fillBuffer(content, buffer[:])
		isLast = err == io.EOF
		if err != nil && !isLast {
			return err
		}
		hash.Write(buffer[:length])
		if _, err := out.Write(buffer[:length]); err != nil {
			return err
		}
		size += int64(length)
	}
	if ChunkID(hash.Sum(nil)) != name || size > maxChunkBytes {
		return codedErrorf("BLOB_CORRUPT", "The part's bytes are not %s.", name)
	}
	return s.commit(pin, name, file, size)
}

// commit syncs a complete chunk, renames it into place, and pins it.
func (s *Store) commit(pin string, name ChunkID, file *os.File, size int64) error {
	if err := file.Sync(); err != nil {
		return err
	}
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.chunks[name] == nil {
		if err := os.Rename(file.Name(), s.chunkPath(name)); err != nil {
			return err
		}
		s.chunks[name] = &chunk{name: name, size: size}
	}
	stored := s.chunks[name]
	err := s.pinChunks(pin, []*chunk{stored})
	if len(stored.pins) == 0 {
		delete(s.chunks, name)
		os.Remove(s.chunkPath(name))
	}
	return err
}

// fillBuffer reads until the buffer is full. Unlike io.ReadFull, it passes on io.EOF unchanged, so that the
// caller can tell a short stream from a broken one.
func fillBuffer(content io.Reader, buffer []byte) (filled int, err error) {
	for filled < len(buffer) && err == nil {
		var length int
		length, err = content.Read(buffer[filled:])
		filled += length
	}
	return filled, err
}

// OpenPinned opens a chunk only if one of its pins matches the filter. It updates the read time of each
// matching pin.
func (s *Store) OpenPinned(name ChunkID, filter PinFilter) (file *os.File, size int64, err error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	found, isAllowed := s.chunks[name], false
	if found != nil {
		for _, pin := range found.pins {
			if filter.matches(pin.name) {
				pin.readAt, isAllowed = time.Now(), true
			}
		}
	}
	if isAllowed {
		file, err = os.Open(s.chunkPath(name))
	}
	if !isAllowed || errors.Is(err, os.ErrNotExist) {
		return nil, 0, chunkNotFoundError(name)
	}
	return file, found.size, err
}

// openChunk opens a chunk for the node's own use, without an access check.
func (s *Store) openChunk(name ChunkID) (*os.File, int64, error) {
	file, err := os.Open(s.chunkPath(name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, 0, chunkNotFoundError(name)
	} else if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return file, info.Size(), nil
}

// MissingChunks returns the IDs in names that the store does not have.
func (s *Store) MissingChunks(names []ChunkID) []ChunkID {
	s.lock.Lock()
	defer s.lock.Unlock()
	_, missing := s.lookUp(names)
	return missing
}

func (s *Store) lookUp(names []ChunkID) (found []*chunk, missing []ChunkID) {
	missing = []ChunkID{}
	for _, name := range names {
		if c := s.chunks[name]; c != nil {
			found = append(found, c)
		} else {
			missing = append(missing, name)
		}
	}
	return found, missing
}

// deleteChunkFiles deletes chunks that have lost their last pin, unless they have been stored again in the
// meantime.
func (s *Store) deleteChunkFiles(names []ChunkID) {
	for _, name := range names {
		s.lock.Lock()
		// Freeing a file's disk blocks is slow. Keep the file open while removing it, so that the blocks are
		// freed by Close, after the lock is released.
		var file *os.File
		if s.chunks[name] == nil {
			file, _ = os.Open(s.chunkPath(name))
			os.Remove(s.chunkPath(name))
		}
		s.lock.Unlock()
		if file != nil {
			file.Close()
		}
	}
}
