package sealed

import (
	"hash/crc32"
	"io"
	"os"
	"path"
	"slices"
	"syscall"
)

// sampleBytes is how many bytes are hashed at each end of a file, to tell a later append from a rewrite.
const sampleBytes = 4 << 10

const (
	// minDatasetFiles is the file count above which the agent stops remembering the saved versions of dataset
	// items, to bound its memory.
	minDatasetFiles = 20_000
	// minDatasetFolderFiles is how many files a folder needs before its small files count as dataset items.
	minDatasetFolderFiles = 50
)

// markBulk sets isBulk on the files that look like items of a dataset: small files with many siblings, in a
// snapshot of more than minDatasetFiles files.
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

// savedCopy describes a complete version of a file that an earlier snapshot sent to the node.
type savedCopy struct {
	attributes
	// version is the hash of the file's stamp.
	version      uint64
	endsChecksum uint32
	size         int64
	diskBytes    int64
	pieces       []savedPiece
	// previous is the version to fall back on if the snapshot with this version never reached the node.
	previous *savedCopy
}

// savedPiece is a byte range in the plaintext of the named chunk.
type savedPiece struct {
	name string
	// size is the encrypted size of the whole chunk.
	size           int
	offset, length int64
}

// newSavedCopy records where a snapshot stores a file. names lists the snapshot's chunks, and sizes gives
// their encrypted sizes.
func newSavedCopy(file *treeFile, names []string, sizes map[string]int) *savedCopy {
	saved := &savedCopy{attributes: file.attributes(), version: file.listed.hash(), size: file.Size, diskBytes: file.room}
	for _, piece := range file.Parts {
		saved.pieces = append(saved.pieces, savedPiece{names[piece[0]], sizes[names[piece[0]]], piece[1], piece[2]})
	}
	return saved
}

// newestStored returns the newest version whose chunks are all in storedChunks, or nil if there is none. A
// nil set means that every chunk is stored.
func (c *savedCopy) newestStored(storedChunks map[string]bool) *savedCopy {
	isMissing := func(piece savedPiece) bool { return !storedChunks[piece.name] }
	for c != nil && storedChunks != nil && slices.ContainsFunc(c.pieces, isMissing) {
		c = c.previous
	}
	return c
}

// matches reports whether file is still this version.
func (c *savedCopy) matches(file *treeFile) bool { return c.version == file.listed.hash() }

// isPrefixOf reports whether file seems to start with this version's content, as a growing log does.
func (c *savedCopy) isPrefixOf(file *treeFile) bool {
	return file.Size >= c.size && checksumFileEnds(file.root, file.Path, c.size) == c.endsChecksum
}

// checksumFileEnds hashes the start and the end of a file's first size bytes. It returns 0 if the file is
// unreadable.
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

// rememberRestored records each restored file as the last saved version of its path.
func (r *Restorer) rememberRestored(dir string, files []*treeFile, sizes map[string]int) {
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
		loc := location{file.Path, r.folder.isInWorkingFolder(file.location())}
		if file.Unfinished {
			continue
		}
		file.root, file.listed = root, stampOf(info)
		file.measure(info)
		saved := newSavedCopy(file, file.names, sizes)
		saved.endsChecksum = checksumFileEnds(root, file.Path, file.Size)
		r.folder.saved.copies[loc] = saved
	}
}

// remember records the complete files of a snapshot that was just sent as their last saved versions.
func (r *saveRecord) remember(files []*treeFile, s *snapshot) {
	copies := map[location]*savedCopy{}
	markBulk(files)
	for _, file := range files {
		last := r.copies[file.location()]
		switch {
		case file.earlier != nil:
			copies[file.location()] = file.earlier
		case file.isBulk || file.Unfinished:
		default:
			saved := newSavedCopy(file, s.names, s.sizes)
			saved.endsChecksum = file.sample
			if file.held == nil && last != nil && last.matches(file) {
				saved.endsChecksum = last.endsChecksum
			}
			if held := last.newestStored(s.has); held != nil && !slices.Equal(held.pieces, saved.pieces) {
				saved.previous, held.previous = held, nil
			}
			isUnchanged := last != nil && last.matches(file) && slices.Equal(last.pieces, saved.pieces)
			if isUnchanged && last.newestStored(s.has) == last {
				// Reusing the existing record saves memory when there are a million unchanged files.
				last.previous = nil
				saved = last
			}
			copies[file.location()] = saved
		}
	}
	r.copies = copies
}

// sendEarlier makes a file's entry that of its last saved version, and names the parts of that.
func (s *snapshot) sendEarlier(file *treeFile) error {
	file.setAttributes(file.earlier.attributes)
	file.Size, file.Parts = file.earlier.size, [][3]int64{}
	for _, piece := range file.earlier.pieces {
		number, err := s.sendPart(piece.name, piece.size, nil)
		if err != nil {
			return err
		}
		file.Parts = append(file.Parts, [3]int64{number, piece.offset, piece.length})
	}
	return nil
}
