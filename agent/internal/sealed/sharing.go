package sealed

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// ErrNotShared says that this worker neither stores a chunk nor can recreate it.
var ErrNotShared = errors.New("this worker does not have the chunk")

// catalog knows which files hold the plaintext of each chunk. Encryption is deterministic, so a worker can
// pass chunks on to others without keeping a second copy of its data. A nil catalog is empty.
type catalog struct {
	lock   sync.Mutex
	chunks map[string]*chunkSource
}

// chunkSource has what it takes to recreate one chunk.
type chunkSource struct {
	key *Key
	// ranges add up to the plaintext, in order.
	ranges []fileRange
	// known is set once the chunk has been checked against its name. It spares both hash passes.
	known atomic.Pointer[chunkEnds]
}

type fileRange struct {
	dir, path                       string
	fileOffset, chunkOffset, length int64
}

type chunkEnds struct {
	head [headBytes]byte
	tag  [tagBytes]byte
}

func endsOf(chunk []byte) *chunkEnds {
	return &chunkEnds{[headBytes]byte(chunk), [tagBytes]byte(chunk[len(chunk)-tagBytes:])}
}

// StartSharing makes the chunks of later restores available through WithChunk.
func (s *Store) StartSharing() {
	s.catalog.CompareAndSwap(nil, &catalog{chunks: map[string]*chunkSource{}})
}

// StopSharing forgets where those chunks are. Call it before a command can change the files.
func (s *Store) StopSharing() { s.catalog.Store(nil) }

// IsUnpacking reports whether a restore is waiting for the chunk as file content, rather than as an index.
func (s *Store) IsUnpacking(name string) bool { return s.unpacking.Load().wants(name) }

// CanShare reports whether WithChunk is likely to succeed.
func (s *Store) CanShare(name string) bool {
	if !partName.MatchString(name) {
		return false
	}
	return s.catalog.Load().find(name) != nil && !s.IsUnpacking(name) || len(s.lacks([]string{name})) == 0
}

// WithChunk calls use with exactly the named chunk, or returns ErrNotShared. The bytes are only valid
// during the call.
func (s *Store) WithChunk(name string, use func(chunk []byte) error) error {
	if !partName.MatchString(name) {
		return ErrNotShared
	}
	// Put has its own limit. With a common one, two workers that fetch from each other could deadlock.
	s.sendSlots <- struct{}{}
	defer func() { <-s.sendSlots }()
	buffer := buffers.Get().(*[maxSealed]byte)
	defer buffers.Put(buffer)
	var chunk []byte
	file, err := os.Open(s.path(name))
	if err == nil {
		chunk, err = readPart(file, buffer)
		file.Close()
	} else if source := s.catalog.Load().find(name); source != nil {
		chunk, err = source.recreate(name, buffer)
	}
	if err != nil {
		return ErrNotShared
	}
	return use(chunk)
}

// add records the chunks of a restore, including those of files that are already in place.
func (c *catalog) add(key *Key, unions []*union) {
	if c == nil {
		return
	}
	ranges := map[string][]fileRange{}
	for _, desired := range unions {
		for _, file := range desired.files {
			// The other names of a hard link are created last.
			path, offset := cmp.Or(desired.hardLinks[file.Path], file).Path, int64(0)
			for _, piece := range file.Parts {
				name := file.names[piece[0]]
				ranges[name] = append(ranges[name], fileRange{desired.dir, path, offset, piece[1], piece[2]})
				offset += piece[2]
			}
		}
	}
	c.lock.Lock()
	defer c.lock.Unlock()
	for name, all := range ranges {
		if chosen := contiguousRanges(all); chosen != nil {
			c.chunks[name] = &chunkSource{key: key, ranges: chosen}
		}
	}
}

// contiguousRanges sorts a chunk's ranges and drops repeated ones. It returns nil if there is a gap, which
// belongs to a file that this worker does not get.
func contiguousRanges(all []fileRange) (chosen []fileRange) {
	slices.SortFunc(all, func(a, b fileRange) int { return cmp.Compare(a.chunkOffset, b.chunkOffset) })
	end := int64(0)
	for _, next := range all {
		if next.chunkOffset > end || next.chunkOffset+next.length > MaxPart {
			return nil
		}
		if next.chunkOffset == end {
			chosen = append(chosen, next)
			end += next.length
		}
	}
	return chosen
}

func (c *catalog) find(name string) *chunkSource {
	if c == nil {
		return nil
	}
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.chunks[name]
}

// noteReceived remembers the ends of a chunk that has been checked against its name.
func (c *catalog) noteReceived(name string, chunk []byte) {
	if source := c.find(name); source != nil && len(chunk) >= headBytes+tagBytes {
		source.known.Store(endsOf(chunk))
	}
}

// recreate encrypts the files' ranges again. It fails unless that gives the named chunk.
func (c *chunkSource) recreate(name string, buffer *[maxSealed]byte) ([]byte, error) {
	size := int64(headBytes)
	for _, part := range c.ranges {
		if err := part.read(buffer[size:][:part.length]); err != nil {
			return nil, err
		}
		size += part.length
	}
	known := c.known.Load()
	if known == nil {
		actual, chunk := c.key.sealInPlace(buffer[:size], nil)
		if actual != name {
			return nil, errChanged
		}
		c.known.Store(endsOf(chunk))
		return chunk, nil
	}
	head := append(buffer[:0], known.head[:]...)
	chunk := c.key.forHead(head).data.Seal(head, nonce(head), buffer[headBytes:size], head)
	// If a file has changed, this is other plaintext under the same nonce, which must never leave the pod.
	if !bytes.HasSuffix(chunk, known.tag[:]) {
		return nil, errChanged
	}
	return chunk, nil
}

func (r fileRange) read(into []byte) error {
	root, err := os.OpenRoot(r.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	file, err := root.OpenFile(r.path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	length, err := file.ReadAt(into, r.fileOffset)
	if err == io.EOF {
		// A restore skips zeros, so a file that it is still writing may end early.
		clear(into[length:])
		return nil
	}
	return err
}
