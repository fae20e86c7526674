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
	maxEntries = 1 << 20 // Of one tree: bounds the agent's memory.
)

// Reasons why an entry is not in the tree.
const (
	tooLarge    = "too-large"
	badName     = "name"
	special     = "special"
	unreadable  = "unreadable"
	linkOutside = "link-outside"
)

// madeByTools are folders that tools create and can create again.
var madeByTools = []string{".cache", ".git", ".ipynb_checkpoints", ".venv", "__pycache__", "node_modules", "venv"}

// add lists the entries of dir whose paths are free. With a time, it lists only entries that have changed
// since, except those created by tools.
func (l *listing) add(dir string, since time.Time) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	l.roots = append(l.roots, root)
	var files []*treeFile
	err = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if name == "." {
			return err
		}
		if err != nil { // The folder is not readable, or was just removed.
			l.skip(name, unreadable)
			return nil
		}
		l.filled[path.Dir(name)] = true
		if !since.IsZero() && entry.IsDir() && slices.Contains(madeByTools, entry.Name()) {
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
		reason := ""
		switch {
		case !allowedPath(name):
			reason = badName
		case len(files)+len(l.Files)+len(l.Links)+len(l.Folders) >= maxEntries:
			reason = tooLarge
		case !isNew || since.IsZero() && l.isOutdated(name, info):
		case kind == fs.ModeDir:
			if l.places.take(name, false) {
				l.Folders = append(l.Folders, treeFolder{name, mode})
			}
		case kind != 0 && kind != fs.ModeSymlink:
			reason = special
		case kind == fs.ModeSymlink && !staysInside(name, target):
			reason = linkOutside
		case !l.places.take(name, true):
			reason = badName
		case kind == fs.ModeSymlink:
			l.Links = append(l.Links, treeLink{name, target})
		default:
			files = append(files, &treeFile{
				Path: name, Mode: mode, MTime: max(0, info.ModTime().UnixMilli()), Size: info.Size(), Parts: [][3]int64{}, root: root,
			})
			files[len(files)-1].measure(info)
		}
		if reason != "" {
			l.skip(name, reason)
			return skipFolder(entry)
		}
		return nil
	})
	slices.SortStableFunc(files, func(a, b *treeFile) int { return cmp.Compare(a.room, b.room) })
	for _, file := range files {
		if file.room > l.room {
			l.skip(file.Path, tooLarge)
			l.leftOut += file.room
			continue
		}
		l.room -= file.room
		l.Files = append(l.Files, file)
	}
	return err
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
