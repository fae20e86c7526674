package sealed

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"
)

// union is the combined content of several trees.
type union struct {
	files   map[string]*treeFile
	links   map[string]string      // Targets.
	folders map[string]os.FileMode // With a mode of their own.
	places  places
	parts   []string // With contents.
	keep    []string // Places whose content does not come from the trees.
	// former has the places of the tree that the folder had before. If set, only those are removed.
	former places
	// own has the files whose wanted version was copied from this very folder.
	own map[string]bool
	// edited has the files whose contents may differ from the former tree's, whatever their sizes and dates.
	edited map[string]bool
	dir    string
	root   *os.Root // Of dir, while it is written.
}

// unionOf combines trees for a folder.
func unionOf(trees []*tree, dir string, keep ...string) *union {
	u := &union{files: map[string]*treeFile{}, links: map[string]string{}, folders: map[string]os.FileMode{}, places: places{}, keep: keep, dir: dir}
	for _, index := range trees {
		u.add(index)
	}
	for _, name := range keep {
		u.places.take(name, true)
	}
	return u
}

// add adds a tree's entries whose places are free. A newer file replaces an older one, which another worker has written.
func (u *union) add(index *tree) {
	u.parts = append(u.parts, index.Parts...)
	for _, file := range index.Files {
		older := u.files[file.Path]
		if u.places.take(file.Path, true) || older != nil && older.MTime < file.MTime {
			file.names, file.left = index.Parts, int32(len(file.Parts))
			u.files[file.Path] = file
		}
	}
	for _, link := range index.Links {
		if u.places.take(link.Path, true) {
			u.links[link.Path] = link.Target
		}
	}
	for _, folder := range index.Folders {
		u.places.take(folder.Path, false)
		if isFile, isHere := u.places[folder.Path]; isHere && !isFile && u.folders[folder.Path] == 0 {
			u.folders[folder.Path] = os.FileMode(folder.Mode)&0o777 | 0o700
		}
	}
}

// clean removes what the trees do not have, and forgets files and links that are in place.
func (u *union) clean(root *os.Root) error {
	var wrong, emptied []string
	err := fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if name == "." {
			return err
		}
		if err != nil {
			return nil // The walk has already visited it as an entry of its parent.
		}
		if slices.Contains(u.keep, name) {
			if entry.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil {
			return err
		}
		mode := unlock(root, name, info)
		isFile, isWanted := u.places[name]
		if _, wasOurs := u.former[name]; u.former != nil && !isWanted && (!wasOurs || entry.IsDir()) {
			if !wasOurs {
				return skipFolder(entry)
			}
			emptied = append(emptied, name)
			return nil
		}
		file := u.files[name]
		switch info.Mode().Type() {
		case fs.ModeDir:
			if isWanted && !isFile {
				return nil
			}
		case fs.ModeSymlink:
			if target, err := root.Readlink(name); err == nil && target == u.links[name] {
				delete(u.links, name)
				return nil
			}
		case 0:
			if file != nil && !u.edited[name] && info.Size() == file.Size && os.FileMode(mode) == file.rights() && u.hasDateOf(file, info) {
				delete(u.files, name)
				return nil
			}
		}
		wrong = append(wrong, name)
		return nil
	})
	for _, name := range slices.Backward(wrong) {
		if err := root.RemoveAll(name); err != nil {
			return err
		}
	}
	if u.edited != nil {
		removeBytecode(root, wrong)
	}
	for _, name := range slices.Backward(emptied) {
		_ = root.Remove(name) // It stays if commands have written into it.
	}
	return err
}

// removeBytecode removes Python's caches of these sources. Python trusts one if size and second agree, and a folder with only
// a cache in it would still import.
func removeBytecode(root *os.Root, sources []string) {
	for _, name := range sources {
		if strings.HasSuffix(name, ".py") {
			_ = root.RemoveAll(path.Join(path.Dir(name), "__pycache__"))
		}
	}
}

// hasDateOf compares dates. A tree has whole milliseconds, and so has a file that was unpacked. A command's file has a finer
// date, and another worker may have written other bytes in the same millisecond.
func (u *union) hasDateOf(file *treeFile, info fs.FileInfo) bool {
	if u.own[file.Path] {
		return info.ModTime().UnixMilli() == file.MTime
	}
	return info.ModTime().Equal(time.UnixMilli(file.MTime))
}

// addStretches adds the contents that are to be written, by part.
func (u *union) addStretches(parts map[string][]stretch) {
	for _, file := range u.files {
		at := int64(0)
		for _, piece := range file.Parts {
			name := file.names[piece[0]]
			parts[name] = append(parts[name], stretch{u.root, file, at, piece[1], piece[2]})
			at += piece[2]
		}
	}
}

// begin makes everything that needs no part.
func (u *union) begin(root *os.Root) error {
	for name, isFile := range u.places {
		if !isFile {
			if err := root.MkdirAll(name, plainFolder); err != nil {
				return err
			}
		}
	}
	for name, mode := range u.folders {
		if err := root.Chmod(name, mode); err != nil {
			return err
		}
	}
	for name, target := range u.links {
		if err := root.Symlink(target, name); err != nil {
			return err
		}
	}
	for _, file := range u.files {
		if len(file.Parts) == 0 {
			if err := (stretch{root: root, file: file}).write(nil, false); err != nil {
				return err
			}
		}
	}
	return nil
}

// places are the paths of a tree: true for files and links, false for folders.
type places map[string]bool

// take reserves a place. It returns false if it is in use, or if the path leads through a file or a link.
func (p places) take(name string, isFile bool) bool {
	if _, taken := p[name]; taken {
		return false
	}
	for folder := path.Dir(name); folder != "."; folder = path.Dir(folder) {
		if p[folder] {
			return false
		}
	}
	for folder := path.Dir(name); folder != "."; folder = path.Dir(folder) {
		p[folder] = false
	}
	p[name] = isFile
	return true
}
