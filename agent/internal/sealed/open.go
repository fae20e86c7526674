package sealed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// holeBytes become a hole in the file if all are zero.
const holeBytes = 64 << 10

// Open makes dir contain the union of the trees. If several trees have a file, the newest one is used, or
// else that of the first root. It keeps correct files and deletes everything else, except at the places to
// keep. It returns the names of missing parts: put them into the store, which writes them into their files, and call it again.
// When none are missing, dir is complete, and the store has no copy of the contents. Do not call it concurrently.
func Open(ctx context.Context, key *Key, store *Store, roots []string, dir string, keep ...string) (missing []string, err error) {
	return OpenShare(ctx, key, store, roots, 0, dir, keep...)
}

// OpenShare is like Open. If the trees are split among workers, rank selects this worker's files.
func OpenShare(
	ctx context.Context,
	key *Key,
	store *Store,
	roots []string,
	rank int,
	dir string,
	keep ...string,
) (missing []string, err error) {
	trees, missing, err := store.readTrees(key, roots)
	if err != nil || len(missing) > 0 {
		return missing, err
	}
	var folders []string
	for _, index := range trees {
		folders = append(folders, index.filterByRank(rank)...)
	}
	desired := unionOf(trees, dir, keep...)
	for _, name := range folders {
		desired.places.take(name, false)
	}
	desired.isMatch = store.opened.has
	if missing, err = unpack(ctx, fmt.Sprint(dir, roots), key, store, desired); err == nil && len(missing) == 0 {
		store.opened = desired.unpacked()
	}
	return missing, err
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

// write writes a stretch into its file. After the last one, it sets the file's date and notes its stamp.
func (s stretch) write(plain []byte, isHole bool) error {
	if s.offset+s.length > int64(len(plain)) {
		return fmt.Errorf("the tree refers to byte %d of a part of %d", s.offset+s.length, len(plain))
	}
	file, err := s.root.OpenFile(s.file.Path, os.O_WRONLY|os.O_CREATE|unix.O_NONBLOCK, 0o600)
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
	if isEmpty(max(0, len(content)-holeBytes)) || len(s.file.Parts) > 1 { // The file may end in a hole.
		err = file.Truncate(s.file.Size)
	}
	if err := errors.Join(err, file.Chmod(s.file.rights()), setModified(file, s.file.attributes().modified())); err != nil {
		return err
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	s.file.listed = stampOf(info)
	return file.Close()
}

// setModified is futimens(3), for which Go has no wrapper.
func setModified(file *os.File, modified time.Time) error {
	at := unix.Timespec{Sec: modified.Unix(), Nsec: int64(modified.Nanosecond())}
	times := [2]unix.Timespec{at, at}
	if _, _, errno := unix.Syscall6(unix.SYS_UTIMENSAT, file.Fd(), 0, uintptr(unsafe.Pointer(&times)), 0, 0, 0); errno != 0 {
		return os.NewSyscallError("futimens", errno)
	}
	return nil
}
