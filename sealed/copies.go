package sealed

import (
	"crypto/sha256"
	"io"
	"os"
	"slices"
	"syscall"
)

// sampleBytes from each end of a file tell whether a later version only has more at its end.
const sampleBytes = 4 << 10

// savedCopy is a whole version of a file, as the receiver of snapshots has it.
type savedCopy struct {
	mode        uint32
	mtime, size int64
	room        int64
	pieces      []savedPiece
	sample      [sha256.Size]byte
	// before is the copy that the receiver still has if the snapshot with this one has not arrived.
	before *savedCopy
}

// savedPiece is a range of a part's plain bytes.
type savedPiece struct {
	name           string
	size           int // Sealed bytes of the part.
	offset, length int64
}

// copyOf describes a file of a tree. names are the tree's parts, and sizes their sealed bytes.
func copyOf(file *treeFile, names []string, sizes map[string]int) *savedCopy {
	saved := &savedCopy{mode: file.Mode, mtime: file.MTime, size: file.Size, room: file.room}
	for _, piece := range file.Parts {
		saved.pieces = append(saved.pieces, savedPiece{names[piece[0]], sizes[names[piece[0]]], piece[1], piece[2]})
	}
	return saved
}

// held returns the newest copy whose parts the receiver has, or nil.
func (c *savedCopy) held(has map[string]bool) *savedCopy {
	for c != nil && slices.ContainsFunc(c.pieces, func(piece savedPiece) bool { return !has[piece.name] }) {
		c = c.before
	}
	return c
}

// matches tells whether a file is still this version.
func (c *savedCopy) matches(file *treeFile) bool { return c.size == file.Size && c.mtime == file.MTime }

// isContinuedBy tells whether a file begins with this version.
func (c *savedCopy) isContinuedBy(file *treeFile) bool {
	return file.Size >= c.size && sampleOf(file.root, file.Path, c.size) == c.sample
}

// sampleOf hashes both ends of a file's first `size` bytes.
func sampleOf(root *os.Root, name string, size int64) (sample [sha256.Size]byte) {
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return sample
	}
	defer file.Close()
	var ends [2 * sampleBytes]byte
	length := min(size, sampleBytes)
	for at, offset := range []int64{0, size - length} {
		if _, err := file.ReadAt(ends[at*sampleBytes:][:length], offset); err != nil && err != io.EOF {
			return sample
		}
	}
	return sha256.Sum256(ends[:])
}

// rememberRestored records restored files as the last whole copies.
func (f *Folder) rememberRestored(dir string, files []*treeFile, sizes map[string]int) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return
	}
	defer root.Close()
	for _, file := range files {
		info, err := root.Lstat(file.Path)
		if err != nil {
			continue
		}
		at := location{file.Path, f.isInWork(file.location())}
		if file.Unfinished {
			f.unfinished[at] = &savedCopy{mtime: file.MTime, size: file.Size}
			continue
		}
		file.root = root
		file.measure(info)
		saved := copyOf(file, file.names, sizes)
		saved.sample = sampleOf(root, file.Path, file.Size)
		f.copies[at] = saved
	}
}

// remember records the whole files of a snapshot that was sent.
func (f *Folder) remember(files []*treeFile, s *snapshot) {
	copies := make(map[location]*savedCopy, len(files))
	f.unfinished = map[location]*savedCopy{}
	for _, file := range files {
		last := f.copies[file.location()]
		switch {
		case file.earlier != nil:
			copies[file.location()] = file.earlier
		case file.Unfinished:
			f.unfinished[file.location()] = &savedCopy{mtime: file.MTime, size: file.Size}
		default:
			saved := copyOf(file, s.names, s.sizes)
			saved.sample = file.sample
			if held := last.held(s.has); held != nil && !slices.Equal(held.pieces, saved.pieces) {
				saved.before, held.before = held, nil
			}
			copies[file.location()] = saved
		}
	}
	f.copies = copies
}
