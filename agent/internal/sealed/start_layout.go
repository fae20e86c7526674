package sealed

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// startLayout describes the working, home or temporary folder as the image, the inputs and the setup script
// left it, by subfolder. Every new pod begins in that state, so snapshots store only the difference. A ctime
// reveals most of it, but neither a deletion nor the files below a renamed folder.
//
// The layout is nil until the run's first command starts.
type startLayout map[string]*startFolder

type startFolder struct {
	version stamp
	attributes
	// names holds the sorted names of the folder's entries, each between two slashes.
	names string
	// inodes is the result of readInodes, if the file system hides exchanges.
	inodes []uint64
}

// scanLayout records the folders of a source. It does not stat files.
func scanLayout(from source) startLayout {
	layout, needsInodes := startLayout{}, hidesExchanges(from.root.Name())
	var scan func(folder string)
	scan = func(folder string) {
		info, err := from.root.Lstat(folder)
		if err != nil {
			return
		}
		// An unreadable folder counts as empty, so none of its entries is ever taken for deleted.
		entries, _ := os.ReadDir(filepath.Join(from.root.Name(), folder))
		names := []byte("/")
		for _, entry := range entries {
			isSpecial := entry.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0
			if isSpecial || folder == "." && from.area != nil && belongsToAgent(entry.Name()) {
				continue
			}
			if entry.IsDir() {
				name := path.Join(folder, entry.Name())
				if from.skips(name) {
					continue
				}
				scan(name)
			}
			names = append(append(names, entry.Name()...), '/')
		}
		layout[folder] = &startFolder{version: stampOf(info), attributes: attributesOf(info), names: string(names)}
		if needsInodes {
			layout[folder].inodes = readInodes(filepath.Join(from.root.Name(), folder))
		}
	}
	scan(".")
	return layout
}

func (s startLayout) has(name string) bool {
	parent := s[path.Dir(name)]
	if parent == nil {
		return false
	}
	// This is a binary search.
	for names, wanted := parent.names, path.Base(name); len(names) > 1; {
		start := strings.LastIndexByte(names[:len(names)/2], '/') + 1
		end := start + strings.IndexByte(names[start:], '/')
		if middle := names[start:end]; middle == wanted {
			return true
		} else if middle < wanted {
			names = names[end:]
		} else {
			names = names[:start]
		}
	}
	return false
}

// isForeign reports whether a folder has been created at its path, or moved there, since the start.
func (s startLayout) isForeign(name string, info fs.FileInfo) bool {
	return s != nil && (s[name] == nil || s[name].version.fileID != stampOf(info).fileID)
}

// missingIn returns the entries that a folder has lost. It returns none if the folder itself is gone or
// unreadable.
func (s startLayout) missingIn(top, folder string, handles folderHandles) (missing []string) {
	before := s[folder]
	if before == nil || before.names == "/" {
		return nil
	}
	if found, err := handles.find(top, folder); err != nil || found.kind() != unix.S_IFDIR ||
		found.stamp() == before.version {
		return nil
	}
	open, err := os.OpenFile(filepath.Join(top, folder), unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil
	}
	defer open.Close()
	present, err := open.Readdirnames(0)
	if err != nil {
		return nil
	}
	slices.Sort(present)
	for name := range strings.SplitSeq(strings.Trim(before.names, "/"), "/") {
		if _, isPresent := slices.BinarySearch(present, name); !isPresent {
			missing = append(missing, path.Join(folder, name))
		}
	}
	return missing
}

// entriesToReset returns the folders that have changed since the start, although the restored snapshot has no
// entry for them. Those that were last changed before filled count as inputs.
func (s startLayout) entriesToReset(top string, saved map[string]treeFolder, filled time.Time) []*restoredEntry {
	var entries []*restoredEntry
	handles := folderHandles{}
	defer handles.close()
	for name, before := range s {
		if _, isSaved := saved[name]; isSaved || name == "." {
			continue
		}
		if found, err := handles.find(top, name); err == nil && found.stamp() != before.version {
			entries = append(entries, &restoredEntry{
				top: top, name: name, kind: unix.S_IFDIR, attributes: before.attributes,
				isPristine: before.version.changed <= filled.UnixNano(),
			})
		}
	}
	return entries
}

// noteFolder compares a folder of the working, home or temporary folder with the start. Its parent must have
// been noted before.
func (l *listing) noteFolder(from source, name string, info fs.FileInfo) {
	if from.since.IsZero() {
		return
	}
	// The ctime is checked too, because overlayfs does not always keep a folder's inode number.
	mayHaveMoved := l.wasMoved(name, info) || changedAt(info).After(from.since)
	if mayHaveMoved && l.start.isForeign(name, info) {
		l.foreignFolders[name] = true
	}
	if before := l.start[name]; before != nil && before.version != stampOf(info) {
		l.changedFolders[name] = true
	}
}

// wasMoved reports whether an entry has come to its path in a way that its ctime may not show.
func (l *listing) wasMoved(name string, info fs.FileInfo) bool {
	parent := path.Dir(name)
	return l.foreignFolders[parent] || l.changedFolders[parent] && l.start.wasExchanged(name, info)
}

// addDeletions lists the entries that the given subfolders of top have lost.
func (l *listing) addDeletions(top string, folders ...string) {
	handles := folderHandles{}
	defer handles.close()
	for _, folder := range folders {
		for _, name := range l.start.missingIn(top, folder, handles) {
			l.addDeletion(name)
		}
	}
}

// addIfDeleted lists an entry of the start layout as deleted if it is gone, but its folder is not.
func (l *listing) addIfDeleted(from source, name string) {
	if _, err := from.root.Lstat(name); isAbsent(err) && l.reaches(from, path.Dir(name)) {
		l.addDeletion(name)
	}
}

func (l *listing) addDeletion(name string) {
	entry := location{name, true}
	if !l.excluded.has(entry, l.start[name] != nil) && l.allows(name) && l.takeRoom(len(name)) {
		l.deleted = append(l.deleted, entry)
	}
}
