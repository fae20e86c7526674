package sealed

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"
)

// holeBytes are written at once. If all are zero, they become a hole in the file.
const holeBytes = 64 << 10

// Open makes dir contain the union of the trees. If several trees have a file, the newest one is used, or
// else that of the first root. It keeps correct files and deletes everything else, except at the places to
// keep. It returns the names of missing parts: put them into the store and call it again. When none are
// missing, dir is complete, and the store has deleted its copy of the contents. Do not call it concurrently.
func Open(ctx context.Context, key *Key, store *Store, roots []string, dir string, keep ...string) (missing []string, err error) {
	trees, missing, err := store.readTrees(key, roots)
	if err != nil || len(missing) > 0 {
		return missing, err
	}
	return unpack(ctx, key, store, unionOf(trees, dir, keep...))
}

// unpack makes the folder of each union hold it, as Open does. It reads a part once, also if several unions need it.
func unpack(ctx context.Context, key *Key, store *Store, unions ...*union) (missing []string, err error) {
	parts := map[string][]stretch{}
	for _, want := range unions {
		if want.root, err = os.OpenRoot(want.dir); err != nil {
			return nil, err
		}
		defer want.root.Close()
		if err := want.clean(want.root); err != nil {
			return nil, err
		}
		want.addStretches(parts)
	}
	names := slices.Sorted(maps.Keys(parts))
	if missing = store.lacks(names); len(missing) > 0 {
		return missing, nil
	}
	for _, want := range unions {
		if err := want.begin(want.root); err != nil {
			return nil, err
		}
	}
	type opened struct {
		plain []byte
		err   error
	}
	for at, part := range inOrder(names, func(name string) opened {
		plain, err := store.open(key, name)
		return opened{plain, err}
	}) {
		if err := cmp.Or(ctx.Err(), part.err); err != nil {
			return nil, err
		}
		isHole := isZero(part.plain) // A sparse file may use this part thousands of times.
		for _, stretch := range parts[names[at]] {
			if err := stretch.write(part.plain, isHole); err != nil {
				return nil, fmt.Errorf("%s: %w", stretch.file.Path, err)
			}
		}
		store.remove(names[at])
	}
	for _, want := range unions {
		for _, name := range want.parts {
			store.remove(name) // Also parts of files that were already in place.
		}
	}
	return nil, nil
}

// isZero tells whether there are only zeros. It compares each byte with the next one, which is fast.
func isZero(content []byte) bool {
	return len(content) > 0 && content[0] == 0 && bytes.Equal(content[1:], content[:len(content)-1])
}

// stretch is a range of a part, and its position in a file.
type stretch struct {
	root               *os.Root
	file               *treeFile
	at, offset, length int64
}

// write writes a stretch into its file. After the last one, it sets the file's date, which marks the file as complete.
func (s stretch) write(plain []byte, isHole bool) error {
	if s.offset+s.length > int64(len(plain)) {
		return fmt.Errorf("the tree refers to byte %d of a part of %d", s.offset+s.length, len(plain))
	}
	file, err := s.root.OpenFile(s.file.Path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	at := s.at
	for block := range slices.Chunk(plain[s.offset:][:s.length], holeBytes) {
		if len(block) < holeBytes || !isHole && !isZero(block) {
			if _, err := file.WriteAt(block, at); err != nil {
				return err
			}
		}
		at += int64(len(block))
	}
	if s.file.left--; s.file.left > 0 {
		return nil
	}
	if err := errors.Join(file.Truncate(s.file.Size), file.Chmod(s.file.rights()), file.Close()); err != nil {
		return err
	}
	modified := time.UnixMilli(s.file.MTime)
	return s.root.Chtimes(s.file.Path, modified, modified)
}
