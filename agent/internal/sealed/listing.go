package sealed

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	maxSkipped = 1_000
	// The limits of one tree, as in packages/protocol/src/sealed/limits.ts.
	maxEntries      = 1 << 22
	maxAllPathBytes = 1 << 29
	maxIndexParts   = 256
)

// Reasons why an entry is not in the tree.
const (
	tooLarge     = "too-large"
	badName      = "name"
	special      = "special"
	unreadable   = "unreadable"
	linkOutside  = "link-outside"
	unfinished   = "unfinished"
	linkToInput  = "link-to-input"
	noRoom       = "no-room"
	tooManyFiles = "too-many-files"
	leftBehind   = "left-behind"
)

// madeByTools are folders that tools create and can create again.
var madeByTools = []string{".cache", ".git", ".ipynb_checkpoints", ".venv", "__pycache__", "node_modules", "venv"}

// listing has the entries of a folder and of its working folder. Its files have no parts yet.
type listing struct {
	tree
	sources      []source
	opens        bool // Makes unreadable files readable, such as those with mode 000.
	seen         map[location]bool
	filled       map[location]bool // Folders that hold something.
	dropBorrowed func(*listing)
	isOutdated   func(name string, info os.FileInfo) bool
	leftovers    *leftovers
	isLeftover   map[location]bool // The entries that are restored, but not delivered.
	outside      []location        // Links that lead out of their folders.
	area         *Area
	held         []*heldFile
	pathBytes    int // Of all entries, with the targets of links.
}

// source is a folder of a listing: see add.
type source struct {
	root   *os.Root
	isWork bool
	since  time.Time
	area   *Area
}

func (s source) skips(folder string) bool {
	if s.area != nil {
		return s.area.skips(folder)
	}
	return folder == staging || !s.since.IsZero() && slices.Contains(madeByTools, path.Base(folder))
}

// place returns the folder's path as the task sees it.
func (s source) place() string {
	if s.area != nil {
		return s.area.Place
	}
	return s.root.Name()
}

func (l *listing) isCrowded() bool {
	return l.area != nil && len(l.Files)+len(l.Links) > cmp.Or(l.area.maxFiles, maxPrivateFiles)
}

func (l *listing) open(dir string, isWork bool, since time.Time) (source, error) {
	root, err := os.OpenRoot(dir)
	from := source{root, isWork, since, l.area}
	if err == nil {
		l.sources = append(l.sources, from)
	}
	return from, err
}

// add lists the entries of dir that are not listed yet. With a time, it lists only entries that have changed
// since, except those created by tools.
func (l *listing) add(dir string, isWork bool, since time.Time) error {
	from, err := l.open(dir, isWork, since)
	if err != nil {
		return err
	}
	return fs.WalkDir(from.root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if name == "." {
			return err
		}
		if err != nil { // The folder is not readable, or was just removed.
			if l.area == nil {
				l.skip(name, unreadable)
			}
			return nil
		}
		if l.isCrowded() {
			return fs.SkipAll
		}
		return l.visit(from, name, entry)
	})
}

// visit lists one entry. It returns fs.SkipDir for a folder whose entries do not count.
func (l *listing) visit(from source, name string, entry fs.DirEntry) error {
	root, isWork, since := from.root, from.isWork, from.since
	at := location{name, isWork}
	l.filled[location{path.Dir(name), isWork}] = true
	if entry.IsDir() && from.skips(name) {
		return fs.SkipDir
	}
	info, err := entry.Info()
	if err != nil {
		return nil
	}
	isNew := changedAt(info).After(since)
	mode := uint32(info.Mode().Perm())
	if l.opens && (isNew || entry.IsDir()) {
		mode = unlock(root, name, info)
	}
	kind, target := info.Mode().Type(), ""
	if kind == fs.ModeSymlink {
		target, _ = root.Readlink(name)
		target = relativeTarget(from.place(), name, target)
	}
	if !isNew && !l.seen[at] && l.leftovers.has(name, info, target) {
		isNew, l.isLeftover[at] = true, true
	}
	reason := ""
	switch {
	case l.area != nil && (!isNew || !l.area.holds(name, info, target)):
	case !allowedPath(name) || l.area != nil && !allowedPath(l.area.prefix()+name):
		reason = badName
	case !isNew || l.seen[at] || !isWork && l.isOutdated(name, info):
	case !l.takeRoom(len(name) + len(target)):
		reason = tooLarge
	case kind == fs.ModeDir:
		l.Folders = append(l.Folders, treeFolder{Path: name, Mode: mode, Work: isWork})
	case kind != 0 && kind != fs.ModeSymlink:
		reason = special
	case kind == fs.ModeSymlink && !staysInside(name, target):
		if reason = linkOutside; len(l.outside) < maxSkipped {
			l.outside = append(l.outside, at)
		}
	case kind == fs.ModeSymlink:
		l.Links = append(l.Links, treeLink{Path: name, Target: target, Work: isWork})
	default:
		file := fileOf(root, at, info)
		file.Mode = mode
		l.Files = append(l.Files, file)
	}
	if isWork && since.IsZero() { // Staged entries will replace those of the working folder.
		l.seen[at] = true
	}
	if reason != "" {
		l.skip(name, reason)
		return skipFolder(entry)
	}
	return nil
}

// takeRoom tells whether the tree can have one more entry, and counts its path.
func (l *listing) takeRoom(pathBytes int) bool {
	if len(l.Files)+len(l.Links)+len(l.Folders) >= maxEntries || l.pathBytes+pathBytes > maxAllPathBytes {
		return false
	}
	l.pathBytes += pathBytes
	return true
}

// fileOf describes a file whose content is not read yet.
func fileOf(root *os.Root, at location, info fs.FileInfo) *treeFile {
	file := &treeFile{
		Path: at.path, Mode: uint32(info.Mode().Perm()), MTime: max(0, info.ModTime().UnixMilli()), Size: info.Size(), Parts: [][3]int64{},
		Work: at.isWork, root: root, listed: stampOf(info),
	}
	file.measure(info)
	return file
}

func (l *listing) isEmpty() bool {
	hasEmptyFolder := slices.ContainsFunc(l.Folders, func(folder treeFolder) bool { return !l.filled[location{folder.Path, folder.Work}] })
	return len(l.Files)+len(l.Links)+len(l.Skipped) == 0 && !hasEmptyFolder
}

func (l *listing) close() {
	l.release()
	for _, from := range l.sources {
		from.root.Close()
	}
}

func (t *tree) skip(name, reason string) {
	if len(t.Skipped) == maxSkipped {
		t.Unnamed++
		return
	}
	t.Skipped = append(t.Skipped, treeSkip{strings.ToValidUTF8(name, "\ufffd"), reason})
}

// unlock makes an unreadable entry readable. It returns the permission bits.
func unlock(root *os.Root, name string, info fs.FileInfo) uint32 {
	mode, needed := info.Mode().Perm(), fs.FileMode(0)
	switch info.Mode().Type() {
	case fs.ModeDir:
		needed = 0o700
	case 0:
		needed = 0o400
	}
	if mode&needed != needed && root.Chmod(name, mode|needed) == nil {
		mode |= needed
	}
	return uint32(mode)
}

// changedAt is when a file's content, name or rights last changed. Programs cannot set it, as they can the other times.
func changedAt(info fs.FileInfo) time.Time {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return time.Unix(stat.Ctim.Unix())
	}
	return info.ModTime()
}

func skipFolder(entry fs.DirEntry) error {
	if entry.IsDir() {
		return fs.SkipDir
	}
	return nil
}
