package sealed

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

const copyBufferBytes = 1 << 20

// localCopy is a nameless file on the pod's disk. It holds a copy of one large file, or of many small ones.
type localCopy struct {
	*os.File
	users atomic.Int32
	size  int64
}

// reservedBytes is the disk space that local copies in progress may still need.
var reservedBytes atomic.Int64

func newLocalCopy(dir string) (*localCopy, error) {
	if dir == "" {
		return nil, errors.New("there is no folder for a local copy")
	}
	file, err := os.CreateTemp(dir, "held-")
	if err != nil {
		return nil, err
	}
	os.Remove(file.Name())
	return (&localCopy{File: file}).retain(), nil
}

func (c *localCopy) retain() *localCopy {
	c.users.Add(1)
	return c
}

// release frees the disk space after the last user's call. c may be nil.
func (c *localCopy) release() {
	if c != nil && c.users.Add(-1) == 0 {
		// Freeing a large file takes seconds, for which no caller should wait.
		go c.Close()
	}
}

// checkRoom fails unless the disk can take another `needed` bytes, and then still has as much free space as
// the copy has in `total`. The other half is left for the task, whose writes must not fail over a snapshot.
func (c *localCopy) checkRoom(needed, total int64) error {
	var disk unix.Statfs_t
	if err := withDescriptor(c.File, func(descriptor int) error { return unix.Fstatfs(descriptor, &disk) }); err != nil {
		return err
	}
	if free := int64(disk.Bavail)*disk.Bsize - reservedBytes.Load(); free < needed+total {
		return fmt.Errorf(
			"the machine has too little free disk space (%d MiB) for a local copy of %d MiB", max(0, free)>>20, total>>20,
		)
	}
	return nil
}

// fill copies a range of source to the same offsets. It shares the disk blocks if the file system has
// reflinks, and otherwise skips holes.
func (c *localCopy) fill(source *os.File, from, to int64) error {
	c.size = to
	if withDescriptor(source, func(descriptor int) error { return unix.IoctlFileClone(int(c.Fd()), descriptor) }) == nil {
		return nil
	}
	needed := int64(0)
	for start, end := range dataRanges(source, from, to) {
		needed += end - start
	}
	if err := c.checkRoom(needed, needed); err != nil {
		return err
	}
	reservedBytes.Add(needed)
	defer reservedBytes.Add(-needed)
	buffer := make([]byte, min(copyBufferBytes, max(1, to-from)))
	for start, end := range dataRanges(source, from, to) {
		reader := io.NewSectionReader(source, start, end-start)
		if _, err := io.CopyBuffer(io.NewOffsetWriter(c, start), reader, buffer); err != nil {
			return err
		}
	}
	return c.Truncate(to)
}

// add appends a small file's content, and returns its offset.
func (c *localCopy) add(content []byte) (offset int64, err error) {
	offset = c.size
	c.size += int64(len(content))
	if err = c.checkRoom(int64(len(content)), c.size); err == nil {
		_, err = c.WriteAt(content, offset)
	}
	return offset, err
}

// dataRanges yields the start and end of each part of a range that is not a hole.
func dataRanges(file *os.File, from, to int64) iter.Seq2[int64, int64] {
	return func(yield func(start, end int64) bool) {
		for end := from; end < to; {
			start, err := file.Seek(end, unix.SEEK_DATA)
			if errors.Is(err, syscall.ENXIO) || start >= to {
				return
			}
			if err != nil {
				start = end
			}
			if end, err = file.Seek(start, unix.SEEK_HOLE); err != nil || end <= start {
				end = to
			}
			if !yield(start, min(end, to)) {
				return
			}
		}
	}
}

// startsWith reports whether a file begins with the preserved bytes.
func startsWith(file *os.File, version *preserved) bool {
	size := version.version.size
	ours, theirs := make([]byte, min(size, copyBufferBytes)), make([]byte, min(size, copyBufferBytes))
	for offset := int64(0); offset < size; offset += copyBufferBytes {
		part := piece{offset: offset, length: min(size-offset, copyBufferBytes)}
		if size >= ownParts && version.isHole(part) && part.isHoleIn(file) {
			continue
		}
		_, ourErr := version.ReadAt(ours[:part.length], offset)
		_, theirErr := file.ReadAt(theirs[:part.length], offset)
		if ourErr != nil || theirErr != nil || !bytes.Equal(ours, theirs) {
			return false
		}
	}
	return true
}

// makeCtimeReliable ensures that the next write to an open file changes its ctime, and reports whether that
// worked. A write through mmap does so only if its page is clean, and tmpfs never cleans pages.
func makeCtimeReliable(file *os.File) bool {
	return withDescriptor(file, func(descriptor int) error {
		var disk unix.Statfs_t
		if err := unix.Fstatfs(descriptor, &disk); err != nil || disk.Type == unix.TMPFS_MAGIC {
			return errors.ErrUnsupported
		}
		return unix.Fdatasync(descriptor)
	}) == nil
}
