package sealed

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// clockTick is longer than the resolution of file times. After this wait, every write changes the file's time.
const clockTick = 20 * time.Millisecond

// nothing is the name for a missing tree: the folder is empty, or a steady folder has changed.
var nothing = "0x" + strings.Repeat("0", 2*keyBytes)

// Folder creates snapshots of a folder as trees. It remembers the last snapshot, and reads only files that have changed since.
type Folder struct {
	dir      string
	steady   bool
	work     string       // The working folder. Snapshots include what commands wrote there. "": none.
	filled   atomic.Int64 // When `work` got its inputs, in Unix nanoseconds.
	lock     sync.Mutex   // One snapshot at a time.
	restored time.Time    // When `dir` got the files of an earlier snapshot.
	parts    map[identity]sealedPart
}

// NewFolder makes a Folder. If a steady folder changes while it is read, the snapshot is discarded, because
// checkpoints must be consistent.
func NewFolder(dir string, steady bool) *Folder { return &Folder{dir: dir, steady: steady} }

// NewOutput makes a Folder whose snapshots also include files that commands wrote into `work`, the folder of their inputs.
func NewOutput(dir, work string) *Folder {
	f := &Folder{dir: dir, work: work}
	f.WorkIsFilled()
	return f
}

// WorkIsFilled records that the inputs are in place. Later changes there count as output.
func (f *Folder) WorkIsFilled() {
	f.filled.Store(time.Now().UnixNano())
	time.Sleep(clockTick)
}

// Restore makes the folder hold earlier snapshots, as Open does.
func (f *Folder) Restore(ctx context.Context, key *Key, store *Store, roots []string) (missing []string, err error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	missing, err = Open(ctx, key, store, roots, f.dir)
	if len(roots) > 0 {
		f.restored = time.Now()
		time.Sleep(clockTick)
	}
	return missing, err
}

// isOutdated tells whether a file was only restored, and a command has since written one of that name into the working folder.
func (f *Folder) isOutdated(name string, info os.FileInfo) bool {
	if info.IsDir() || changedAt(info).After(f.restored) {
		return false
	}
	newer, err := os.Lstat(path.Join(f.work, name))
	return err == nil && changedAt(newer).After(f.restored)
}

// Wish contains the options of a snapshot.
type Wish struct {
	MaxBytes int64    // Maximum total size of the files. The largest ones are left out.
	Have     []string // Parts that it has already.
	Ended    bool     // True if no command is running, so that the agent may change the permissions of unreadable files.
}

// Snapshot writes the parts of the folder's tree as frames, the root last. A part that the receiver has is only named. The last
// frame is empty and has the root's name, or zeros if there is nothing to keep. leftOut are the bytes of files that do not fit.
func (f *Folder) Snapshot(ctx context.Context, key *Key, out io.Writer, wish Wish) (leftOut int64, err error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	found, err := f.list(wish)
	if err != nil {
		return 0, err
	}
	defer found.close()
	if found.isEmpty() {
		return found.leftOut, writeFrame(out, nothing, 0, nil)
	}
	before := encode(found.tree)
	time.Sleep(clockTick)

	s := &snapshot{key: key, out: out, has: map[string]bool{}, before: f.parts, parts: map[identity]sealedPart{}, holes: map[int64]sealedPart{}}
	for _, name := range wish.Have {
		s.has[name] = true
	}
	if err := s.sendContents(ctx, &found.tree); err != nil {
		return 0, err
	}
	f.parts = s.parts
	if f.steady {
		now, err := f.list(wish)
		if err != nil {
			return 0, err
		}
		now.close()
		if !bytes.Equal(encode(now.tree), before) {
			return 0, writeFrame(out, nothing, 0, nil)
		}
	}
	root, err := s.sendIndex(&found.tree)
	if err != nil {
		return 0, err
	}
	return found.leftOut, writeFrame(out, root, 0, nil)
}

func (f *Folder) list(wish Wish) (*listing, error) {
	l := &listing{
		tree: tree{Version: version, Parts: []string{}, Files: []*treeFile{}, Links: []treeLink{}, Folders: []treeFolder{}, Skipped: []treeSkip{}},
		room: wish.MaxBytes, opens: wish.Ended, places: places{}, filled: map[string]bool{}, isOutdated: f.isOutdated,
	}
	err := l.add(f.dir, time.Time{})
	if err == nil && f.work != "" {
		err = l.add(f.work, time.Unix(0, f.filled.Load()))
	}
	if err != nil {
		l.close()
		return nil, err
	}
	travels := l.parents()
	l.Folders = slices.DeleteFunc(l.Folders, func(folder treeFolder) bool {
		return l.filled[folder.Path] && (folder.Mode == plainFolder || !travels[folder.Path])
	})
	slices.SortFunc(l.Files, func(a, b *treeFile) int { return cmp.Compare(a.Path, b.Path) })
	slices.SortFunc(l.Links, func(a, b treeLink) int { return cmp.Compare(a.Path, b.Path) })
	slices.SortFunc(l.Folders, func(a, b treeFolder) int { return cmp.Compare(a.Path, b.Path) })
	return l, nil
}

// listing is a tree that is being made of folders. Its files have no parts yet.
type listing struct {
	tree
	roots      []*os.Root
	room       int64 // Bytes that still fit.
	leftOut    int64
	opens      bool // Makes unreadable files readable, such as those with mode 000.
	places     places
	filled     map[string]bool // Folders that hold something.
	isOutdated func(name string, info os.FileInfo) bool
}

// parents returns the folders of all files and links.
func (l *listing) parents() map[string]bool {
	found := map[string]bool{}
	add := func(name string) {
		for folder := path.Dir(name); folder != "." && !found[folder]; folder = path.Dir(folder) {
			found[folder] = true
		}
	}
	for _, file := range l.Files {
		add(file.Path)
	}
	for _, link := range l.Links {
		add(link.Path)
	}
	return found
}

func (l *listing) isEmpty() bool { return len(l.Files)+len(l.Links)+len(l.Folders)+len(l.Skipped) == 0 }

func (l *listing) close() {
	for _, root := range l.roots {
		root.Close()
	}
}
