package sealed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

// holeBytes become a hole in the file if all are zero.
const holeBytes = 64 << 10

// Open makes dir contain the union of the trees. If several trees have a file, the newest one is used, or
// else that of the first root. It keeps correct files and deletes everything else, except at the places to
// keep. It returns the names of missing parts: put them into the store, which writes them into their files, and call it again.
// When none are missing, dir is complete, and the store has no copy of the contents. Do not call it concurrently.
func Open(ctx context.Context, key *Key, store *Store, roots []string, dir string, keep ...string) (missing []string, err error) {
	trees, missing, err := store.readTrees(key, roots)
	if err != nil || len(missing) > 0 {
		return missing, err
	}
	return unpack(ctx, fmt.Sprint(dir, roots), key, store, unionOf(trees, dir, keep...))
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
	content := plain[s.offset:][:s.length]
	isEmpty := func(at int) bool { return at+holeBytes <= len(content) && (isHole || isZero(content[at:][:holeBytes])) }
	for from := 0; from < len(content); from += holeBytes {
		to := from
		for to < len(content) && !isEmpty(to) {
			to += holeBytes
		}
		if _, err := file.WriteAt(content[from:min(to, len(content))], s.at+int64(from)); err != nil {
			return err
		}
		from = to
	}
	if atomic.AddInt32(&s.file.left, -1) > 0 {
		return nil
	}
	if err := errors.Join(file.Truncate(s.file.Size), file.Chmod(s.file.rights()), file.Close()); err != nil {
		return err
	}
	modified := time.UnixMilli(s.file.MTime)
	return s.root.Chtimes(s.file.Path, modified, modified)
}
