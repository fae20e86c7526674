package sealed

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

// union is the combined content of several trees.
type union struct {
	files   map[string]*treeFile
	links   map[string]treeLink
	folders map[string]treeFolder // With a mode or date of their own.
	deleted []location
	places  places
	parts   []string // With contents.
	keep    []string // Places whose content does not come from the trees.
	// former has the places of the tree that the folder had before. If set, only those are removed.
	former places
	// hardLinks is the result of findHardLinks.
	hardLinks map[string]*treeFile
	// present has the links and folders that are in place.
	present map[string]bool
	// isMatch tells whether a file on disk has the content of an entry: see matches.
	isMatch  func(version stamp, entry uint64) bool
	isInputs bool
	place    string // The path at which the task will find the entries.
	dir      string
	root     *os.Root // Of dir, while it is written.
}

// unionOf combines trees for a folder.
func unionOf(trees []*tree, dir string, keep ...string) *union {
	u := &union{
		files: map[string]*treeFile{}, links: map[string]treeLink{}, folders: map[string]treeFolder{}, places: places{},
		present: map[string]bool{}, isMatch: matches{}.has, keep: keep, dir: dir, place: dir,
	}
	for _, index := range trees {
		u.add(index)
	}
	for _, name := range keep {
		u.places.take(name, true)
	}
	u.hardLinks = findHardLinks(u.files)
	return u
}

// add adds a tree's entries whose places are free. A newer entry replaces an older one, which another worker has written.
func (u *union) add(index *tree) {
	u.parts = append(u.parts, index.Parts...)
	u.deleted = append(u.deleted, index.deleted...)
	for _, file := range index.Files {
		older := u.files[file.Path]
		if u.places.take(file.Path, true) || older != nil && older.MTime < file.MTime {
			file.names, file.left = index.Parts, int32(len(file.Parts))
			u.files[file.Path] = file
		}
	}
	for _, link := range index.Links {
		if older, isLink := u.links[link.Path]; u.places.take(link.Path, true) || isLink && older.MTime < link.MTime {
			u.links[link.Path] = link
		}
	}
	for _, folder := range index.Folders {
		if !folder.Implied {
			u.places.take(folder.Path, false)
		}
		if older, isKnown := u.folders[folder.Path]; !isKnown || older.MTime < folder.MTime {
			u.folders[folder.Path] = folder
		}
	}
}

// deletions returns the deleted paths for which no tree has an entry.
func (u *union) deletions() (names []string) {
	for _, entry := range u.deleted {
		if _, isWanted := u.places[entry.path]; !isWanted {
			names = append(names, entry.path)
		}
	}
	return names
}

// unpacked returns the matches of the files once they are written.
func (u *union) unpacked() matches {
	found := make(matches, 0, len(u.files))
	for _, file := range u.files {
		found = append(found, hashOf(file.listed, file.entryHash(file.names)))
	}
	slices.Sort(found)
	return found
}

// clean removes what the trees do not have, and marks the entries that are in place.
func (u *union) clean(root *os.Root) error {
	isClaimed := map[fileID]bool{} // Two entries must not keep one inode.
	var wrong, emptied []string
	err := fs.WalkDir(anyNames{root}, ".", func(name string, entry fs.DirEntry, err error) error {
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
		isFile, isWanted := u.places[name]
		if _, wasOurs := u.former[name]; u.former != nil && !isWanted && !wasOurs {
			return skipFolder(entry)
		}
		if entry.IsDir() {
			unlock(root, name, info)
		}
		if u.former != nil && !isWanted && entry.IsDir() {
			emptied = append(emptied, name)
			return nil
		}
		file := u.files[name]
		switch info.Mode().Type() {
		case fs.ModeDir:
			if isWanted && !isFile {
				u.present[name] = true
				return nil
			}
		case fs.ModeSymlink:
			if target, err := root.Readlink(name); err == nil && target == u.links[name].textIn(u.place) && !hasSeveralNames(info) {
				u.present[name] = true
				return nil
			}
		case 0:
			version := stampOf(info)
			if file != nil && u.hardLinks[name] == nil && !isClaimed[version.fileID] && u.isMatch(version, file.entryHash(file.names)) {
				file.isPresent, file.listed = true, version
				if file.hasSeveralNames = hasSeveralNames(info); file.hasSeveralNames {
					isClaimed[version.fileID] = true
				}
				return nil
			}
		}
		wrong = append(wrong, name)
		return nil
	})
	for _, name := range slices.Backward(wrong) {
		if err := removeAll(root, name); err != nil {
			return err
		}
	}
	if u.isInputs {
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

func (u *union) mustWrite(file *treeFile) bool {
	return !file.isPresent && u.hardLinks[file.Path] == nil
}

// addStretches adds the contents that are to be written, by part.
func (u *union) addStretches(parts map[string][]stretch) {
	for _, file := range u.files {
		if !u.mustWrite(file) {
			continue
		}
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
	for name, folder := range u.folders {
		// A folder with a date gets its mode with that date, so that one which is in place keeps its ctime.
		if isFile, isHere := u.places[name]; !isHere || isFile || u.present[name] && folder.attributes().hasDate() {
			continue
		}
		if err := root.Chmod(name, os.FileMode(folder.attributes().mode)); err != nil {
			return err
		}
	}
	for name, link := range u.links {
		if u.present[name] {
			continue
		}
		if err := root.Symlink(link.textIn(u.place), name); err != nil {
			return err
		}
	}
	for _, file := range u.files {
		if len(file.Parts) == 0 && u.mustWrite(file) {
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
