package sealed

import (
	"hash/crc32"
	"io"
	"os"
	"path"
	"slices"
	"syscall"
)

// sampleBytes from each end of a file tell whether a later version only has more at its end.
const sampleBytes = 4 << 10

const (
	// With more files than this, the agent keeps no track of the small ones in crowded folders. That bounds its memory.
	minDatasetFiles     = 20_000
	minDatasetFolderFiles = 50
)

// markBulk marks the files that are items of a data set rather than saves.
func markBulk(files []*treeFile) {
	if len(files) <= minDatasetFiles {
		return
	}
	counts := map[string]int{}
	for _, file := range files {
		counts[path.Dir(file.Path)]++
	}
	for _, file := range files {
		folder := path.Dir(file.Path)
		file.isBulk = file.Size < ownParts && folder != "." && counts[folder] >= minDatasetFolderFiles
	}
}

// savedCopy is a whole version of a file, as the receiver of snapshots has it.
type savedCopy struct {
	mode, endsChecksum uint32
	mtime, size  int64
	diskBytes         int64
	pieces       []savedPiece
	// before is the copy that the receiver still has if the snapshot with this one has not arrived.
	previous *savedCopy
}

// savedPiece is a range of a part's plain bytes.
type savedPiece struct {
	name           string
	size           int // Sealed bytes of the part.
	offset, length int64
}

// copyOf describes a file of a tree. names are the tree's parts, and sizes their sealed bytes.
func newSavedCopy(file *treeFile, names []string, sizes map[string]int) *savedCopy {
	saved := &savedCopy{mode: file.Mode, mtime: file.MTime, size: file.Size, diskBytes: file.room}
	for _, piece := range file.Parts {
		saved.pieces = append(saved.pieces, savedPiece{names[piece[0]], sizes[names[piece[0]]], piece[1], piece[2]})
	}
	return saved
}

// held returns the newest copy whose parts the receiver has, or nil. With `has` nil, it has all.
func (c *savedCopy) newestStored(storedChunks map[string]bool) *savedCopy {
	for c != nil && storedChunks != nil && slices.ContainsFunc(c.pieces, func(piece savedPiece) bool { return !storedChunks[piece.name] }) {
		c = c.previous
	}
	return c
}

// matches tells whether a file is still this version.
func (c *savedCopy) matches(file *treeFile) bool { return c.size == file.Size && c.mtime == file.MTime }

// isContinuedBy tells whether a file begins with this version.
func (c *savedCopy) isPrefixOf(file *treeFile) bool {
	return file.Size >= c.size && checksumFileEnds(file.root, file.Path, c.size) == c.endsChecksum
}

// sampleOf hashes both ends of a file's first `size` bytes.
func checksumFileEnds(root *os.Root, name string, size int64) (sample uint32) {
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return sample
	}
	defer file.Close()
	return checksumEnds(file, size)
}

func checksumEnds(file io.ReaderAt, size int64) (sample uint32) {
	var ends [2 * sampleBytes]byte
	length := min(size, sampleBytes)
	for i, offset := range []int64{0, size - length} {
		if _, err := file.ReadAt(ends[i*sampleBytes:][:length], offset); err != nil && err != io.EOF {
			return sample
		}
	}
	return crc32.ChecksumIEEE(ends[:])
}

// ownAmong returns the paths of those files of a tree that are the last whole copies of the folder's own.
func (f *Folder) filesSavedFromHere(files map[string]*treeFile) map[string]bool {
	own := map[string]bool{}
	for name, file := range files {
		isSame := func(saved savedPiece, piece [3]int64) bool {
			return saved.name == file.names[piece[0]] && saved.offset == piece[1] && saved.length == piece[2]
		}
		if last := f.copies[location{name, false}]; last != nil && last.matches(file) && slices.EqualFunc(last.pieces, file.Parts, isSame) {
			own[name] = true
		}
	}
	return own
}

// rememberRestored records restored files as the last whole copies.
func (f *Folder) rememberRestored(dir string, files []*treeFile, sizes map[string]int) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return
	}
	defer root.Close()
	markBulk(files)
	for _, file := range files {
		if file.isBulk {
			continue
		}
		info, err := root.Lstat(file.Path)
		if err != nil {
			continue
		}
		loc := location{file.Path, f.isInWorkingFolder(file.location())}
		if file.Unfinished {
			continue
		}
		file.root = root
		file.measure(info)
		saved := newSavedCopy(file, file.names, sizes)
		saved.endsChecksum = checksumFileEnds(root, file.Path, file.Size)
		f.copies[loc] = saved
	}
}

// remember records the whole files of a snapshot that was sent.
func (f *Folder) remember(files []*treeFile, s *snapshot) {
	copies := map[location]*savedCopy{}
	markBulk(files)
	for _, file := range files {
		last := f.copies[file.location()]
		switch {
		case file.earlier != nil:
			copies[file.location()] = file.earlier
		case file.isBulk || file.Unfinished:
		default:
			saved := newSavedCopy(file, s.names, s.sizes)
			if saved.endsChecksum = file.sample; file.held == nil && last != nil && last.matches(file) {
				saved.endsChecksum = last.endsChecksum
			}
			if held := last.newestStored(s.has); held != nil && !slices.Equal(held.pieces, saved.pieces) {
				saved.previous, held.previous = held, nil
			}
			if last != nil && last.matches(file) && last.mode == saved.mode && slices.Equal(last.pieces, saved.pieces) && last.newestStored(s.has) == last {
				saved, last.previous = last, nil // Most files are unchanged, and there may be a million.
			}
			copies[file.location()] = saved
		}
	}
	f.copies = copies
}
