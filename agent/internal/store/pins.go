package store

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

var pinNamePattern = regexp.MustCompile(`^[a-z][0-9A-Za-z/.-]{0,250}$`)

// pin is a named set of chunks. A chunk is protected from deletion while any pin contains it. Each pin is
// stored as a file of 32-byte chunk IDs.
type pin struct {
	name   string
	chunks []*chunk
	// recordCount is the number of IDs in the pin's file, which may include chunks that were lost.
	recordCount       int64
	bytes             int64
	changedAt, readAt time.Time
}

// PinFilter selects pins by the prefix and suffix of their names. The zero value matches all pins.
type PinFilter struct{ Prefix, Suffix string }

func (f PinFilter) matches(pin string) bool {
	return strings.HasPrefix(pin, f.Prefix) && strings.HasSuffix(pin, f.Suffix)
}

// PinInfo describes a pin to the daemon. Times are Unix milliseconds, or 0 for never.
type PinInfo struct {
	Name       string `json:"name"`
	ChunkCount int    `json:"parts"`
	Bytes      int64  `json:"bytes"`
	ChangedAt  int64  `json:"changedAt"`
	ReadAt     int64  `json:"readAt"`
}

// ChunkInfo is a chunk's name and size.
type ChunkInfo struct {
	Name ChunkID `json:"name"`
	Size int64   `json:"size"`
}

func (s *Store) pinPath(name string) string {
	return filepath.Join(s.dir, "pins", strings.ReplaceAll(name, "/", "_"))
}

// loadPins reads all pin files. Chunks that belong to no pin are added to orphansPin.
func (s *Store) loadPins() error {
	files, err := os.ReadDir(filepath.Join(s.dir, "pins"))
	if err != nil {
		return err
	}
	for _, file := range files {
		p := &pin{name: strings.ReplaceAll(file.Name(), "_", "/")}
		records, err := os.ReadFile(s.pinPath(p.name))
		info, statErr := file.Info()
		if err := errors.Join(err, statErr); err != nil {
			return err
		}
		p.changedAt = info.ModTime()
		for len(records) >= len(ChunkID{}) {
			if found := s.chunks[ChunkID(records)]; found != nil {
				s.addChunk(p, found)
			}
			records = records[len(ChunkID{}):]
			p.recordCount++
		}
		s.pins[p.name] = p
	}
	// orphansPin exists only in memory, so that a full disk cannot keep the store from starting.
	orphans := &pin{name: orphansPin, changedAt: time.Now()}
	for _, c := range s.chunks {
		if len(c.pins) == 0 {
			s.addChunk(orphans, c)
			s.pins[orphansPin] = orphans
		}
	}
	return nil
}

func (s *Store) addChunk(p *pin, c *chunk) {
	if !slices.Contains(c.pins, p) {
		p.chunks = append(p.chunks, c)
		p.bytes += c.size
		c.pins = append(c.pins, p)
		s.usage.move(c, c.kinds|kindOf(p.name))
	}
}

func encodeChunkIDs(chunks []*chunk) []byte {
	records := make([]byte, 0, len(chunks)*len(ChunkID{}))
	for _, c := range chunks {
		records = append(records, c.name[:]...)
	}
	return records
}

// pinChunks adds chunks to the named pin, creating it if necessary. The caller must hold the lock.
func (s *Store) pinChunks(name string, chunks []*chunk) error {
	if !pinNamePattern.MatchString(name) {
		return codedErrorf("MESSAGE_INVALID", "%.300q is no name of a pin.", name)
	}
	p := s.pins[name]
	if p == nil {
		p = &pin{name: name}
	}
	added := slices.DeleteFunc(slices.Clone(chunks), func(c *chunk) bool { return slices.Contains(c.pins, p) })
	p.changedAt = time.Now()
	if len(added) == 0 {
		_ = os.Chtimes(s.pinPath(name), p.changedAt, p.changedAt)
		return nil
	}
	file, err := os.OpenFile(s.pinPath(name), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := file.WriteAt(encodeChunkIDs(added), p.recordCount*int64(len(ChunkID{}))); err != nil {
		return err
	}
	s.pins[name] = p
	p.recordCount += int64(len(added))
	for _, c := range added {
		s.addChunk(p, c)
	}
	return nil
}

// AddToPin pins the named chunks, and all chunks of the pins that match one of the prefixes. It returns the
// names that the store does not have.
func (s *Store) AddToPin(pin string, names []ChunkID, prefixes ...string) (missing []ChunkID, err error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	found, missing := s.lookUp(names)
	return missing, s.pinChunks(pin, append(found, s.chunksWithPinPrefixes(prefixes)...))
}

func (s *Store) pinsWithPrefixes(prefixes []string) map[*pin]bool {
	selected := map[*pin]bool{}
	// There may be a prefix for each lease, but they have few different lengths.
	isPrefix, lengths := map[string]bool{}, map[int]bool{}
	for _, prefix := range prefixes {
		isPrefix[prefix], lengths[len(prefix)] = true, true
	}
	for length := range lengths {
		for name, p := range s.pins {
			if len(name) >= length && isPrefix[name[:length]] {
				selected[p] = true
			}
		}
	}
	return selected
}

// chunksWithPinPrefixes returns the distinct chunks of all pins that match one of the prefixes. The caller
// must hold the lock.
func (s *Store) chunksWithPinPrefixes(prefixes []string) (chunks []*chunk) {
	isSelected := s.pinsWithPrefixes(prefixes)
	byName := func(a, b *pin) int { return strings.Compare(a.name, b.name) }
	for _, p := range slices.SortedFunc(maps.Keys(isSelected), byName) {
		for _, c := range p.chunks {
			if first := slices.IndexFunc(c.pins, func(other *pin) bool { return isSelected[other] }); c.pins[first] == p {
				chunks = append(chunks, c)
			}
		}
	}
	return chunks
}

// Chunks describes the distinct chunks of all pins that match one of the prefixes.
func (s *Store) Chunks(prefixes ...string) []ChunkInfo {
	s.lock.Lock()
	defer s.lock.Unlock()
	return describeChunks(s.chunksWithPinPrefixes(prefixes))
}

// PinnedBytes returns the total size of the chunks of all pins that match one of the prefixes. With
// isExclusive, it counts only chunks that no other pin refers to.
func (s *Store) PinnedBytes(prefixes []string, isExclusive bool) (bytes int64) {
	s.lock.Lock()
	defer s.lock.Unlock()
	if counted, ok := s.usage.bytesOf(prefixes, isExclusive); ok {
		return counted
	}
	selected := s.pinsWithPrefixes(prefixes)
	for _, c := range s.chunksWithPinPrefixes(prefixes) {
		if !isExclusive || !slices.ContainsFunc(c.pins, func(p *pin) bool { return !selected[p] }) {
			bytes += c.size
		}
	}
	return bytes
}

// ChunkPage returns up to limit chunks of a pin, starting at offset, in the order in which they were added.
func (s *Store) ChunkPage(name string, offset, limit int) []ChunkInfo {
	s.lock.Lock()
	defer s.lock.Unlock()
	var chunks []*chunk
	if p := s.pins[name]; p != nil {
		chunks = p.chunks[min(offset, len(p.chunks)):min(offset+limit, len(p.chunks))]
	}
	return describeChunks(chunks)
}

func describeChunks(chunks []*chunk) []ChunkInfo {
	parts := make([]ChunkInfo, len(chunks))
	for i, c := range chunks {
		parts[i] = ChunkInfo{c.name, c.size}
	}
	return parts
}

// Pins describes the pins that match the filter, sorted by name.
func (s *Store) Pins(filter PinFilter) []PinInfo {
	s.lock.Lock()
	defer s.lock.Unlock()
	found := []PinInfo{}
	for name, p := range s.pins {
		if filter.matches(name) {
			found = append(
				found,
				PinInfo{name, len(p.chunks), p.bytes, p.changedAt.UnixMilli(), max(0, p.readAt.UnixMilli())},
			)
		}
	}
	slices.SortFunc(found, func(a, b PinInfo) int { return strings.Compare(a.Name, b.Name) })
	return found
}

// DropPins removes the named pins. Chunks that are left without a pin are deleted before the call returns.
func (s *Store) DropPins(names ...string) (err error) {
	for _, name := range names {
		err = errors.Join(err, s.PrunePin(name, func(ChunkID) bool { return false }))
	}
	return err
}

// PrunePin unpins the chunks for which keep returns false. A pin that ends up empty is removed.
func (s *Store) PrunePin(name string, keep func(ChunkID) bool) error {
	s.lock.Lock()
	freed, err := s.prunePinLocked(s.pins[name], keep)
	s.lock.Unlock()
	s.deleteChunkFiles(freed)
	return err
}

// prunePinLocked updates a pin and its file, and returns the chunks that have lost their last pin.
func (s *Store) prunePinLocked(p *pin, keep func(ChunkID) bool) (freed []ChunkID, err error) {
	if p == nil {
		return nil, nil
	}
	var kept, removed []*chunk
	for _, c := range p.chunks {
		if keep(c.name) {
			kept = append(kept, c)
		} else {
			removed = append(removed, c)
		}
	}
	if len(kept) == 0 {
		if err := os.Remove(s.pinPath(p.name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		delete(s.pins, p.name)
	} else if len(removed) > 0 {
		// If the disk is full, the write fails and the old pin file stays. The stale file is harmless,
		// because the store ignores IDs of deleted chunks at start-up.
		if s.writeAtomically(s.pinPath(p.name), encodeChunkIDs(kept)) == nil {
			p.recordCount = int64(len(kept))
		}
	}
	p.chunks = kept
	for _, c := range removed {
		p.bytes -= c.size
		c.pins = slices.DeleteFunc(c.pins, func(other *pin) bool { return other == p })
		s.usage.recount(c)
		if len(c.pins) == 0 {
			delete(s.chunks, c.name)
			freed = append(freed, c.name)
		}
	}
	return freed, nil
}

func (s *Store) writeAtomically(path string, content []byte) error {
	tempPath := s.newTempPath()
	defer os.Remove(tempPath)
	if err := errors.Join(os.WriteFile(tempPath, content, 0o600), syncPath(tempPath)); err != nil {
		return err
	}
	return os.Rename(tempPath, path)
}

// Sync flushes the matching pins and their chunks to disk, so that they survive a power cut.
func (s *Store) Sync(filter PinFilter) error {
	err := syncPath(filepath.Join(s.dir, "parts"))
	for _, p := range s.Pins(filter) {
		if syncErr := syncPath(s.pinPath(p.Name)); !errors.Is(syncErr, os.ErrNotExist) {
			err = errors.Join(err, syncErr)
		}
	}
	return errors.Join(err, syncPath(filepath.Join(s.dir, "pins")))
}

func syncPath(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return file.Sync()
}
