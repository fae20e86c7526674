package sealed

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"syscall"
)

const (
	// ownParts is the size from which a file has parts of its own. Smaller files share parts of that size at most.
	ownParts = 1 << 20

	// One in about this many small files begins a new part. It is always the same ones.
	partBegins = 100
)

// piece is a range of a file's content.
type piece struct {
	file           *treeFile
	offset, length int64
}

// identity identifies a part's content before it is read, by the versions of its files.
type identity [sha256.Size]byte

func identityOf(pieces []piece) identity {
	hash := sha256.New()
	for _, piece := range pieces {
		listed := piece.file.listed
		binary.Write(hash, binary.LittleEndian, []uint64{
			listed.device, listed.inode, uint64(listed.size), uint64(listed.modified), uint64(listed.changed),
			uint64(piece.offset), piece.file.variant,
		})
	}
	return identity(hash.Sum(nil))
}

// sealedPart is a part that was sealed.
type sealedPart struct {
	identity
	name    string
	size    int      // Sealed bytes.
	lengths []int64  // How much of each piece was there; -1 if it cannot be read.
	sums    []uint64 // Of the pieces, in a volume.
	digests []byte   // Of the pieces, in an output.
	bytes   []byte   // nil: the receiver has it.
	isHole  bool     // The bytes belong to all holes of this length.
	isKnown bool     // It is that of the last snapshot, and was not read.
}

// Large buffers are reused, which limits the memory.
var buffers = sync.Pool{New: func() any { return new([maxSealed]byte) }}

// snapshot sends one tree.
type snapshot struct {
	key           *Key
	out           io.Writer
	has           map[string]bool         // Parts that the receiver has.
	before, parts map[identity]sealedPart // Of the last snapshot, and of this one.
	lock          sync.Mutex
	holes         map[int64]sealedPart // Parts that hold only zeros, by length. A sparse file may have thousands of them.
	names         []string             // Of the parts that are sent, by number.
	numbers       map[string]int64
	sizes         map[string]int // Sealed bytes.
	releases      bool           // Held files are released as they are read.
	withSums      bool
	withManifest  bool
}

func newSnapshot(key *Key, out io.Writer, have []string, before map[identity]sealedPart) *snapshot {
	s := &snapshot{
		key: key, out: out, has: map[string]bool{}, before: before, parts: map[identity]sealedPart{}, holes: map[int64]sealedPart{},
		numbers: map[string]int64{}, sizes: map[string]int{},
	}
	for _, name := range have {
		s.has[name] = true
	}
	return s
}

// sendPart sends a part unless it is sent, and returns its number.
func (s *snapshot) sendPart(name string, size int, bytes []byte) (int64, error) {
	if number, isSent := s.numbers[name]; isSent {
		return number, nil
	}
	s.numbers[name], s.sizes[name] = int64(len(s.names)), size
	s.names = append(s.names, name)
	return s.numbers[name], writeFrame(s.out, name, size, bytes)
}

// sendContents reads the files, sends the parts with their contents and notes where each file lies.
func (s *snapshot) sendContents(ctx context.Context, files []*treeFile) error {
	parts := divide(files)
	for at, part := range inOrder(parts, s.seal) {
		number, err := s.sendPart(part.name, part.size, part.bytes)
		if err := cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		if part.bytes != nil && !part.isHole {
			buffers.Put((*[maxSealed]byte)(part.bytes[:maxSealed]))
		}
		part.bytes = nil
		offset := int64(0)
		for at, piece := range parts[at] {
			length := part.lengths[at]
			if length > 0 {
				piece.file.Parts = append(piece.file.Parts, [3]int64{number, offset, length})
				piece.file.addDigest(part, at)
				offset += length
			}
			piece.file.content.add(part, at)
			piece.file.unreadable = piece.file.unreadable || length < 0
			piece.file.wasRead = piece.file.wasRead || !part.isKnown
			if held := piece.file.held; held != nil && s.releases {
				if held.unread.Store(piece.offset + piece.length); piece.offset+piece.length == piece.file.Size {
					held.release()
				}
			}
		}
		if !slices.Contains(part.lengths, -1) {
			s.parts[part.identity] = part
		}
	}
	for _, file := range files {
		file.Size = 0 // It may have become shorter.
		for _, piece := range file.Parts {
			file.Size += piece[2]
		}
	}
	return nil
}

// sendIndex sends index and root of a tree whose contents are sent, and returns the root's name.
func (s *snapshot) sendIndex(found *tree) (name string, err error) {
	send := func(plain []byte) error {
		var part []byte
		if name, part = s.key.Seal(plain); s.has[name] {
			return writeFrame(s.out, name, len(part), nil)
		}
		return writeFrame(s.out, name, len(part), part)
	}
	root := treeRoot{Version: version, Files: len(found.Files)}
	for _, file := range found.Files {
		root.Size += file.Size
	}
	for plain := range slices.Chunk(encode(found), MaxPart) {
		if err := send(plain); err != nil {
			return "", err
		}
		root.Index = append(root.Index, name)
	}
	var digests []byte
	if s.withManifest {
		root.Manifest, digests = manifestOf(s.key, found, root.Index)
	}
	for plain := range slices.Chunk(digests, MaxPart) {
		if err := send(plain); err != nil {
			return "", err
		}
		root.Manifest.Digests = append(root.Manifest.Digests, name)
	}
	err = send(encode(root))
	return name, err
}

// divide divides the files' contents into parts that rarely change. It orders small files by age, so new
// files change only the last part. Deleting a file changes only the parts up to the next file that always
// begins a part.
func divide(files []*treeFile) (parts [][]piece) {
	var shared []piece
	filled := int64(0)
	for _, file := range slices.SortedFunc(slices.Values(files), func(a, b *treeFile) int {
		return cmp.Or(cmp.Compare(a.MTime, b.MTime), cmp.Compare(a.Path, b.Path))
	}) {
		if file.Size >= ownParts {
			for _, whole := range file.pieces() {
				parts = append(parts, []piece{whole})
			}
			continue
		}
		if filled+file.Size > ownParts || crc32.ChecksumIEEE([]byte(file.Path))%partBegins == 0 {
			parts, shared, filled = append(parts, shared), nil, 0
		}
		if file.Size > 0 {
			shared, filled = append(shared, piece{file, 0, file.Size}), filled+file.Size
		}
	}
	return slices.DeleteFunc(append(parts, shared), func(part []piece) bool { return len(part) == 0 })
}

// seal reads and seals a part, unless the receiver has it from the last snapshot.
func (s *snapshot) seal(pieces []piece) sealedPart {
	part := sealedPart{identity: identityOf(pieces), lengths: make([]int64, len(pieces))}
	if last, found := s.before[part.identity]; found && s.has[last.name] {
		last.isKnown = true
		return last
	}
	if len(pieces) == 1 && pieces[0].isHole() {
		hole := s.hole(pieces[0].length)
		hole.identity = part.identity
		return hole
	}
	buffer := buffers.Get().(*[maxSealed]byte)
	plain := buffer[:headBytes]
	for at, piece := range pieces {
		length, err := piece.read(buffer[len(plain):][:piece.length])
		if s.withSums {
			part.sums = append(part.sums, sumOf(buffer[len(plain):][:length]))
		}
		if err != nil {
			part.lengths[at] = -1
			continue
		}
		part.lengths[at] = int64(length)
		plain = buffer[:len(plain)+length]
	}
	if s.withManifest {
		part.digests = pieceDigests(plain[headBytes:], part.lengths)
	}
	part.name, part.bytes = s.key.sealInPlace(plain, part.digests)
	part.size = len(part.bytes)
	if s.has[part.name] {
		buffers.Put(buffer)
		part.bytes = nil
	}
	return part
}

// hole returns the sealed part for `length` zeros. It seals each length only once.
func (s *snapshot) hole(length int64) sealedPart {
	s.lock.Lock()
	defer s.lock.Unlock()
	part, found := s.holes[length]
	if !found {
		part = sealedPart{lengths: []int64{length}, isHole: true}
		zeros := make([]byte, headBytes+length, headBytes+length+tagBytes)
		part.digests = pieceDigests(zeros[headBytes:], part.lengths)
		part.name, part.bytes = s.key.sealInPlace(zeros, part.digests)
		part.size = len(part.bytes)
		if s.has[part.name] {
			part.bytes = nil
		}
		s.holes[length] = part
	}
	return part
}

// isHole tells whether the file system keeps nothing for a piece.
func (p piece) isHole() bool {
	if !p.file.sparse {
		return false
	}
	if held := p.file.held; held != nil {
		return held.isHole(p)
	}
	file, err := p.open()
	if err != nil {
		return false
	}
	defer file.Close()
	return p.isHoleIn(file)
}

func (p piece) isHoleIn(file *os.File) bool {
	info, err := file.Stat()
	if err != nil || info.Size() < p.offset+p.length {
		return false
	}
	const seekData = 3 // Finds the next byte that is not in a hole; ENXIO if none is left.
	next, err := file.Seek(p.offset, seekData)
	return errors.Is(err, syscall.ENXIO) || err == nil && next >= p.offset+p.length
}

func (p piece) open() (*os.File, error) {
	return p.file.root.OpenFile(p.file.Path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
}

// pieces divides a large file into parts of its own.
func (f *treeFile) pieces() (pieces []piece) {
	for at := int64(0); at < f.Size; at += MaxPart {
		pieces = append(pieces, piece{f, at, min(MaxPart, f.Size-at)})
	}
	return pieces
}

// measure finds out how much a file adds to the tree: nothing for holes.
func (f *treeFile) measure(info fs.FileInfo) {
	f.room = f.Size
	stat, ok := info.Sys().(*syscall.Stat_t)
	if f.sparse = ok && f.Size >= ownParts && stat.Blocks*512 < f.Size; !f.sparse {
		return
	}
	file, err := piece{file: f}.open()
	if err != nil {
		return
	}
	defer file.Close()
	for _, piece := range f.pieces() {
		if piece.isHoleIn(file) {
			f.room -= piece.length
		}
	}
}

// read reads a piece, or as much of it as the file still has.
func (p piece) read(into []byte) (int, error) {
	var file io.ReaderAt = p.file.held
	if p.file.held == nil {
		open, err := p.open()
		if err != nil {
			return 0, err
		}
		defer open.Close()
		file = open
	}
	length, err := file.ReadAt(into, p.offset)
	if err == io.EOF {
		err = nil
	}
	return length, err
}

// writeFrame writes a name (32 bytes), the part's length (4 bytes) and the part, unless the receiver has it.
func writeFrame(out io.Writer, name string, size int, part []byte) error {
	head, err := hex.DecodeString(name[len("0x"):])
	if err == nil {
		_, err = out.Write(binary.BigEndian.AppendUint32(head, uint32(size)))
	}
	if err == nil {
		_, err = out.Write(part)
	}
	return err
}
