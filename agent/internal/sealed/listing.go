package sealed

import (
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
	tooLarge    = "too-large"
	badName     = "name"
	special     = "special"
	unreadable  = "unreadable"
	linkOutside = "link-outside"
	unfinished  = "unfinished"
)

// madeByTools are folders that tools create and can create again.
var madeByTools = []string{".cache", ".git", ".ipynb_checkpoints", ".venv", "__pycache__", "node_modules", "venv"}

// listing has the entries of a folder and of its working folder. Its files have no parts yet.
type listing struct {
	tree
	roots       []*os.Root
	opens       bool // Makes unreadable files readable, such as those with mode 000.
	seen        map[location]bool
	filled      map[location]bool // Folders that hold something.
	halfWritten []string          // Files that were left out for that reason.
	isOutdated  func(name string, info os.FileInfo) bool
	leftovers   *leftovers
	isLeftover  map[location]bool
	held        []*heldFile
	logs        map[location]bool
	cut         Cut
	heldBack    []HeldBack
	pathBytes   int // Of all entries, with the targets of links.
}

// add lists the entries of dir that are not listed yet. With a time, it lists only entries that have changed
// since, except those created by tools.
func (l *listing) add(dir string, isWork bool, since time.Time) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	l.roots = append(l.roots, root)
	err = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if name == "." {
			return err
		}
		if err != nil { // The folder is not readable, or was just removed.
			l.skip(name, unreadable)
			return nil
		}
		at := location{name, isWork}
		l.filled[location{path.Dir(name), isWork}] = true
		if entry.IsDir() && (name == staging || !since.IsZero() && slices.Contains(madeByTools, entry.Name())) {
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
			target = relativeTarget(dir, name, target)
		}
		if !isNew && !l.seen[at] && l.leftovers.has(name, info, target) {
			isNew, l.isLeftover[at] = true, true
		}
		reason := ""
		switch {
		case !allowedPath(name):
			reason = badName
		case !isNew || l.seen[at] || !isWork && l.isOutdated(name, info):
		case !l.takeRoom(len(name) + len(target)):
			reason = tooLarge
		case kind == fs.ModeDir:
			l.Folders = append(l.Folders, treeFolder{Path: name, Mode: mode, Work: isWork})
		case kind != 0 && kind != fs.ModeSymlink:
			reason = special
		case kind == fs.ModeSymlink && !staysInside(name, target):
			reason = linkOutside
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
	})
	return err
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

// state encodes what was listed, to compare it with a later listing. It leaves out the logs.
func (l *listing) state(logs map[location]bool) []byte {
	var files []*treeFile
	for _, file := range l.Files {
		if !logs[file.location()] {
			files = append(files, &treeFile{Path: file.Path, Mode: file.Mode, MTime: file.MTime, Size: file.Size})
		}
	}
	return encode(tree{Files: files, Links: l.Links, Folders: l.Folders, Skipped: l.Skipped})
}

func (l *listing) isEmpty() bool {
	hasEmptyFolder := slices.ContainsFunc(l.Folders, func(folder treeFolder) bool { return !l.filled[location{folder.Path, folder.Work}] })
	return len(l.Files)+len(l.Links)+len(l.Skipped) == 0 && !hasEmptyFolder
}

// leaveOut removes folders with all that they hold, and lists them as skipped.
func (l *listing) leaveOut(folders []HeldBack) {
	for _, folder := range folders {
		if slices.ContainsFunc(l.Folders, func(one treeFolder) bool { return one.Path == folder.Path }) {
			l.skip(folder.Path, unfinished)
		}
	}
	rest := l.only(func(at location) bool { return !isHeldBack(folders, at) })
	l.Files, l.Links, l.Folders = rest.Files, rest.Links, rest.Folders
}

func (l *listing) close() {
	for _, file := range l.held {
		file.release()
	}
	for _, root := range l.roots {
		root.Close()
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
