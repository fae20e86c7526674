package sealed

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

// ErrWrongName says that bytes are not the part that their name promises.
var ErrWrongName = errors.New("the bytes do not hash to the part's name")

var partName = regexp.MustCompile(`^0x[0-9a-f]{64}$`)

// Store keeps sealed parts in a folder, one file each.
type Store struct{ dir string }

// NewStore makes the folder if it is missing.
func NewStore(dir string) (*Store, error) { return &Store{dir}, os.MkdirAll(dir, 0o700) }

// Put stores a part. Wrong bytes give ErrWrongName and leave nothing behind.
func (s *Store) Put(name string, body io.Reader) error {
	if !partName.MatchString(name) {
		return fmt.Errorf("%w: %q is no name of a part", ErrWrongName, name)
	}
	file, err := os.CreateTemp(s.dir, "new-")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	hash := sha256.New()
	if _, err := io.Copy(io.MultiWriter(file, hash), io.LimitReader(body, maxSealed+1)); err != nil {
		return err
	}
	if nameOf([sha256.Size]byte(hash.Sum(nil))) != name {
		return ErrWrongName
	}
	return os.Rename(file.Name(), s.path(name))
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
