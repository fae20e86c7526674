package sealed

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"sync/atomic"
)

// ErrWrongName says that bytes are not the part that their name promises.
var ErrWrongName = errors.New("the bytes do not hash to the part's name")

var partName = regexp.MustCompile(`^0x[0-9a-f]{64}$`)

// Store keeps sealed parts in a folder, one file each, unless a folder is waiting for them.
type Store struct {
	dir       string
	unpacking atomic.Pointer[unpacking]
	places    chan struct{}           // Bounds the parts in memory.
	sendSlots chan struct{}           // The same for those that go to other workers.
	catalog   atomic.Pointer[catalog] // nil unless chunks are shared.
	opened    matches                 // Of the last call of Open.
}

// NewStore makes the folder if it is missing.
func NewStore(dir string) (*Store, error) {
	slots := runtime.GOMAXPROCS(0) + 1
	return &Store{dir: dir, places: make(chan struct{}, slots), sendSlots: make(chan struct{}, slots)}, os.MkdirAll(dir, 0o700)
}

// Put stores a part, or writes it into the files that wait for it. Wrong bytes give ErrWrongName and leave nothing behind.
func (s *Store) Put(name string, body io.Reader) error {
	if !partName.MatchString(name) {
		return fmt.Errorf("%w: %q is no name of a part", ErrWrongName, name)
	}
	s.places <- struct{}{}
	defer func() { <-s.places }()
	buffer := buffers.Get().(*[maxSealed]byte)
	defer buffers.Put(buffer)
	part, err := readPart(body, buffer)
	if err != nil {
		return err
	}
	if nameOf(sha256.Sum256(part)) != name {
		return ErrWrongName
	}
	if work := s.unpacking.Load(); work.wants(name) {
		return work.write(name, part)
	}
	file, err := os.CreateTemp(s.dir, "new-")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	if _, err := file.Write(part); err != nil {
		return err
	}
	return os.Rename(file.Name(), s.path(name))
}

func readPart(body io.Reader, buffer *[maxSealed]byte) (part []byte, err error) {
	for filled, length := 0, 0; err == nil; part = buffer[:filled] {
		if filled == maxSealed {
			if more, _ := io.ReadFull(body, make([]byte, 1)); more > 0 {
				return nil, ErrWrongName
			}
			return part, nil
		}
		length, err = body.Read(buffer[filled:])
		filled += length
	}
	if err == io.EOF {
		err = nil
	}
	return part, err
}

// unpackOne writes a stored part into its files, and deletes it.
func (s *Store) unpackOne(work *unpacking, name string) error {
	file, err := os.Open(s.path(name))
	if err != nil {
		return err
	}
	defer file.Close()
	buffer := buffers.Get().(*[maxSealed]byte)
	defer buffers.Put(buffer)
	part, err := readPart(file, buffer)
	if err == nil {
		err = work.write(name, part)
	}
	if err == nil {
		s.remove(name)
	}
	return err
}

// lacks returns the parts that are missing.
func (s *Store) lacks(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, err := os.Stat(s.path(name))
		return err == nil
	})
}

// open gives the plain bytes of a part.
func (s *Store) open(key *Key, name string) ([]byte, error) {
	part, err := os.ReadFile(s.path(name))
	if err != nil {
		return nil, err
	}
	plain, err := key.Open(part)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return plain, nil
}

// join gives the plain bytes of several parts together, or the names of those that are missing.
func (s *Store) join(key *Key, names ...string) (plain []byte, missing []string, err error) {
	if err := checkNames(names); err != nil {
		return nil, nil, err
	}
	if missing = s.lacks(names); len(missing) > 0 {
		return nil, missing, nil
	}
	for _, name := range names {
		part, err := s.open(key, name)
		if err != nil {
			return nil, nil, err
		}
		if plain == nil {
			plain = make([]byte, 0, min(len(names), maxIndexParts)*len(part))
		}
		plain = append(plain, part...)
	}
	return plain, nil, nil
}

// readTree reads the index of a tree, or returns nil and the names of parts that are missing for that.
func (s *Store) readTree(key *Key, name string) (index *tree, missing []string, err error) {
	plain, missing, err := s.join(key, name)
	if err != nil || len(missing) > 0 {
		return nil, missing, err
	}
	var root treeRoot
	if err := decode(plain, &root); err != nil {
		return nil, nil, err
	}
	if plain, missing, err = s.join(key, root.Index...); err != nil || len(missing) > 0 {
		return nil, missing, err
	}
	index = &tree{}
	if err := decode(plain, index); err != nil {
		return nil, nil, err
	}
	return index, nil, index.check()
}

// readTrees reads the indexes of trees, or returns the names of parts that are missing for that.
func (s *Store) readTrees(key *Key, roots []string) (trees []*tree, missing []string, err error) {
	for _, name := range roots {
		index, absent, err := s.readTree(key, name)
		if err != nil {
			return nil, nil, err
		}
		trees, missing = append(trees, index), append(missing, absent...)
	}
	return trees, missing, nil
}

func (s *Store) remove(name string) { os.Remove(s.path(name)) }

func (s *Store) path(name string) string { return filepath.Join(s.dir, name) }
