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

var pinName = regexp.MustCompile(`^[a-z][0-9A-Za-z/.-]{0,250}$`)

// pin is a named set of chunks, which stay as long as it does. Its file has their names, 32 bytes each.
type pin struct {
	name              string
	chunks            []*chunk
	records           int64 // In its file, which may also name chunks that are lost.
	bytes             int64
	changedAt, readAt time.Time
}

// Scope selects pins by the beginning and the end of their names. The zero value has all.
type Scope struct{ Prefix, Suffix string }

func (s Scope) has(pin string) bool {
	return strings.HasPrefix(pin, s.Prefix) && strings.HasSuffix(pin, s.Suffix)
}

// Pin describes a pin. Times are Unix milliseconds, and 0 for never.
type Pin struct {
	Name      string `json:"name"`
	Parts     int    `json:"parts"`
	Bytes     int64  `json:"bytes"`
	ChangedAt int64  `json:"changedAt"`
	ReadAt    int64  `json:"readAt"`
}

// Part is a chunk's name and size.
type Part struct {
	Name Name  `json:"name"`
	Size int64 `json:"size"`
}

func (s *Store) pinPath(name string) string {
	return filepath.Join(s.dir, "pins", strings.ReplaceAll(name, "/", "_"))
}

func (s *Store) readPins() error {
	files, err := os.ReadDir(filepath.Join(s.dir, "pins"))
	if err != nil {
		return err
	}
	for _, file := range files {
		p := &pin{name: strings.ReplaceAll(file.Name(), "_", "/")}
		records, err := os.ReadFile(s.pinPath(p.name))
		info, unknown := file.Info()
		if err := errors.Join(err, unknown); err != nil {
			return err
		}
		p.changedAt = info.ModTime()
		for ; len(records) >= len(Name{}); records, p.records = records[len(Name{}):], p.records+1 {
			if found := s.chunks[Name(records)]; found != nil {
				p.take(found)
			}
		}
		s.pins[p.name] = p
	}
	// This pin has no file, so that a full disk cannot keep the store from starting.
	spare := &pin{name: orphans, changedAt: time.Now()}
	for _, one := range s.chunks {
		if len(one.pins) == 0 {
			spare.take(one)
			s.pins[orphans] = spare
		}
	}
	return nil
}

func (p *pin) take(one *chunk) {
	if !slices.Contains(one.pins, p) {
		p.chunks, p.bytes, one.pins = append(p.chunks, one), p.bytes+one.size, append(one.pins, p)
	}
}

func recordsOf(chunks []*chunk) []byte {
	records := make([]byte, 0, len(chunks)*len(Name{}))
	for _, one := range chunks {
		records = append(records, one.name[:]...)
	}
	return records
}

// attach adds chunks to a pin, and makes the pin if it is new. The caller holds the lock.
func (s *Store) attach(name string, chunks []*chunk) error {
	if !pinName.MatchString(name) {
		return fail("MESSAGE_INVALID", "%.300q is no name of a pin.", name)
	}
	p := s.pins[name]
	if p == nil {
		p = &pin{name: name}
	}
	fresh := slices.DeleteFunc(slices.Clone(chunks), func(one *chunk) bool { return slices.Contains(one.pins, p) })
	if p.changedAt = time.Now(); len(fresh) == 0 {
		_ = os.Chtimes(s.pinPath(name), p.changedAt, p.changedAt)
		return nil
	}
	file, err := os.OpenFile(s.pinPath(name), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := file.WriteAt(recordsOf(fresh), p.records*int64(len(Name{}))); err != nil {
		return err
	}
	s.pins[name], p.records = p, p.records+int64(len(fresh))
	for _, one := range fresh {
		p.take(one)
	}
	return nil
}

// Add adds to a pin those of the named chunks that are here, and all of the pins that begin with a prefix. It returns the missing names.
func (s *Store) Add(pin string, names []Name, prefixes ...string) (missing []Name, err error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	found, missing := s.lookUp(names)
	return missing, s.attach(pin, append(found, s.under(prefixes)...))
}

func (s *Store) selected(prefixes []string) map[*pin]bool {
	selected := map[*pin]bool{}
	for _, prefix := range prefixes {
		for name, p := range s.pins {
			if strings.HasPrefix(name, prefix) {
				selected[p] = true
			}
		}
	}
	return selected
}

// under returns each chunk of the pins that begin with a prefix, once. The caller holds the lock.
func (s *Store) under(prefixes []string) (chunks []*chunk) {
	isSelected := s.selected(prefixes)
	for _, p := range slices.SortedFunc(maps.Keys(isSelected), func(a, b *pin) int { return strings.Compare(a.name, b.name) }) {
		for _, one := range p.chunks {
			if first := slices.IndexFunc(one.pins, func(other *pin) bool { return isSelected[other] }); one.pins[first] == p {
				chunks = append(chunks, one)
			}
		}
	}
	return chunks
}

// Parts returns each chunk of the pins that begin with a prefix, once.
func (s *Store) Parts(prefixes ...string) []Part {
	s.lock.Lock()
	defer s.lock.Unlock()
	return partsOf(s.under(prefixes))
}

// Bytes adds up those chunks. With isAlone, only those count that no other pin has.
func (s *Store) Bytes(prefixes []string, isAlone bool) (bytes int64) {
	s.lock.Lock()
	defer s.lock.Unlock()
	selected := s.selected(prefixes)
	for _, one := range s.under(prefixes) {
		if !isAlone || !slices.ContainsFunc(one.pins, func(p *pin) bool { return !selected[p] }) {
			bytes += one.size
		}
	}
	return bytes
}

// Page returns some chunks of one pin, in the order in which they came.
func (s *Store) Page(name string, offset, limit int) []Part {
	s.lock.Lock()
	defer s.lock.Unlock()
	var chunks []*chunk
	if p := s.pins[name]; p != nil {
		chunks = p.chunks[min(offset, len(p.chunks)):min(offset+limit, len(p.chunks))]
	}
	return partsOf(chunks)
}

func partsOf(chunks []*chunk) []Part {
	parts := make([]Part, len(chunks))
	for at, one := range chunks {
		parts[at] = Part{one.name, one.size}
	}
	return parts
}

// Pins describes the pins of a scope, by name.
func (s *Store) Pins(scope Scope) []Pin {
	s.lock.Lock()
	defer s.lock.Unlock()
	found := []Pin{}
	for name, p := range s.pins {
		if scope.has(name) {
			found = append(found, Pin{name, len(p.chunks), p.bytes, p.changedAt.UnixMilli(), max(0, p.readAt.UnixMilli())})
		}
	}
	slices.SortFunc(found, func(a, b Pin) int { return strings.Compare(a.Name, b.Name) })
	return found
}

// Drop removes pins. It returns when the chunks that no other pin has are deleted.
func (s *Store) Drop(names ...string) (err error) {
	for _, name := range names {
		err = errors.Join(err, s.Keep(name, func(Name) bool { return false }))
	}
	return err
}

// Keep removes the chunks of a pin that do not pass a test, and the pin with its last one.
func (s *Store) Keep(name string, passes func(Name) bool) error {
	s.lock.Lock()
	freed, err := s.filter(s.pins[name], passes)
	s.lock.Unlock()
	s.erase(freed)
	return err
}

func (s *Store) filter(p *pin, passes func(Name) bool) (freed []Name, err error) {
	if p == nil {
		return nil, nil
	}
	var kept, removed []*chunk
	for _, one := range p.chunks {
		if passes(one.name) {
			kept = append(kept, one)
		} else {
			removed = append(removed, one)
		}
	}
	if len(kept) == 0 {
		if err := os.Remove(s.pinPath(p.name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		delete(s.pins, p.name)
	} else if len(removed) > 0 {
		// On a full disk the old file stays. It names more than the pin has, and only what is still here counts at the next start.
		if s.replace(s.pinPath(p.name), recordsOf(kept)) == nil {
			p.records = int64(len(kept))
		}
	}
	p.chunks = kept
	for _, one := range removed {
		p.bytes -= one.size
		if one.pins = slices.DeleteFunc(one.pins, func(other *pin) bool { return other == p }); len(one.pins) == 0 {
			delete(s.chunks, one.name)
			freed = append(freed, one.name)
		}
	}
	return freed, nil
}

func (s *Store) replace(path string, content []byte) error {
	draft := s.draft()
	defer os.Remove(draft)
	if err := errors.Join(os.WriteFile(draft, content, 0o600), syncPath(draft)); err != nil {
		return err
	}
	return os.Rename(draft, path)
}

// Sync makes the pins of a scope and their chunks survive a power cut.
func (s *Store) Sync(scope Scope) error {
	err := syncPath(filepath.Join(s.dir, "parts"))
	for _, p := range s.Pins(scope) {
		if failed := syncPath(s.pinPath(p.Name)); !errors.Is(failed, os.ErrNotExist) {
			err = errors.Join(err, failed)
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
