package sealed

import (
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// Writes through mmap cause no event, so the working folder is still walked, for one part in so many of the time.
	rescanIntervalFactor = 1000
	// With more changed entries, it is always walked.
	maxTrackedChanges = 1 << 16
)

// written has the entries of the working folder that may differ from the inputs. It saves a walk through all of those.
type written struct {
	names         map[string]bool
	expiresAt       time.Time
	includesEarlierRuns bool
}

// Skips reports whether the folder's snapshots leave out a directory, given by its whole path.
func (f *Folder) Excludes(dir string) bool {
	for _, private := range f.private {
		if name, isBelow := strings.CutPrefix(dir, private.work+"/"); isBelow {
			return private.area.skips(name)
		}
	}
	name, isInWork := strings.CutPrefix(dir, f.work+"/")
	return f.work != "" && isInWork && (name == staging || slices.Contains(madeByTools, path.Base(name)))
}

// locate returns the entries with these paths, and their parents, which may have become empty.
func (f *Folder) affectedEntries(paths map[string]bool) map[location]bool {
	entries := map[location]bool{}
	for absolute := range paths {
		for i, dir := range []string{f.dir, f.work} {
			if name, isBelow := strings.CutPrefix(absolute, dir+"/"); isBelow && dir != "" {
				entries[location{name, i == 1}], entries[location{path.Dir(name), i == 1}] = true, true
			}
		}
	}
	maps.DeleteFunc(entries, func(entry location, _ bool) bool { return entry.path == "." })
	return entries
}

func (f *Folder) recordChanges(paths map[string]bool, isComplete bool) {
	if f.written == nil || !isComplete || len(f.written.names) > maxTrackedChanges {
		f.written = nil
		return
	}
	for entry := range f.affectedEntries(paths) {
		if entry.isWork {
			f.written.names[entry.path] = true
		}
	}
}

func (f *Folder) list(options Wish) (*listing, error) {
	l := &listing{opens: options.Ended, seen: map[location]bool{}, filled: map[location]bool{}, isOutdated: f.isOutdated, dropBorrowed: f.dropBorrowed}
	if l.isLeftover = map[location]bool{}; options.WithLeftovers {
		l.leftovers = f.leftovers
	}
	if f.area != nil {
		return f.listPrivate(l, options)
	}
	err := l.add(f.dir, false, time.Time{})
	if err == nil && f.work != "" {
		_ = l.add(filepath.Join(f.work, staging), true, time.Time{}) // It exists only until the command has started.
		err = f.listWorkingFolder(l, options)
	}
	if err != nil {
		l.close()
		return nil, err
	}
	f.dropBorrowed(l)
	return l, nil
}

// listPrivate lists an Area. One that a command has removed is empty.
func (f *Folder) listPrivate(l *listing, options Wish) (*listing, error) {
	l.area = f.area
	_ = l.add(filepath.Join(f.work, staging), true, time.Time{})
	if !f.filled.IsZero() {
		_ = f.listWorkingFolder(l, options)
	}
	if l.isCrowded() {
		f.area.excludeLargestFolder(l)
		l.close()
		f.written = nil
		return f.list(options)
	}
	for folder := range f.area.oversizedFolders.Range {
		l.skip(folder.(string), tooManyFiles)
	}
	return l, nil
}

func (f *Folder) listWorkingFolder(l *listing, options Wish) error {
	known, withLeftovers := f.written, l.leftovers != nil
	if known != nil && !options.Ended && known.includesEarlierRuns == withLeftovers && time.Now().Before(known.expiresAt) {
		from, err := l.open(f.work, true, f.filled)
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(known.names)) {
			if !l.visitEntry(from, name) {
				delete(known.names, name)
			}
		}
		return nil
	}
	startedAt := time.Now()
	if err := l.add(f.work, true, f.filled); err != nil {
		return err
	}
	if f.written = nil; len(l.Files) < maxTrackedChanges && l.Unnamed == 0 {
		names := map[string]bool{}
		for entry := range l.locations() {
			if entry.isWork {
				names[entry.path] = true
			}
		}
		for _, entry := range l.Skipped {
			names[entry.Path] = true
		}
		f.written = &written{names, startedAt.Add(rescanIntervalFactor * time.Since(startedAt)), withLeftovers}
	}
	return nil
}

// visitOne lists an entry without what lies in it, and reports whether a walk would have met it.
func (l *listing) visitEntry(from source, name string) bool {
	for parent := path.Dir(name); parent != "."; parent = path.Dir(parent) {
		if info, err := from.root.Lstat(parent); err != nil || !info.IsDir() || from.skips(parent) || !allowedPath(parent) {
			return false
		}
	}
	info, err := from.root.Lstat(name)
	if err != nil {
		return false
	}
	if l.visit(from, name, fs.FileInfoToDirEntry(info)) == nil && info.IsDir() {
		folder, err := from.root.OpenFile(name, syscall.O_RDONLY|syscall.O_DIRECTORY, 0)
		if err != nil {
			l.skip(name, unreadable)
			return true
		}
		defer folder.Close()
		first, _ := folder.Readdirnames(1)
		l.filled[location{name, from.isWork}] = len(first) > 0
	}
	return true
}

// revisit returns a listing with one entry as it is now, for apply.
func (l *listing) relistEntry(entry location) *listing {
	patch, from := *l, l.sources[0]
	if patch.tree, patch.held = (tree{}), nil; entry.isWork {
		from = l.sources[len(l.sources)-1]
	}
	delete(l.seen, entry)
	delete(l.isLeftover, entry)
	patch.visitEntry(from, entry.path)
	return &patch
}

// apply replaces entries with their newer states.
func (l *listing) applyPatches(patches map[location]*listing) {
	if len(patches) == 0 {
		return
	}
	rest := l.only(func(entry location) bool { return patches[entry] == nil })
	l.Files, l.Links, l.Folders = rest.Files, rest.Links, rest.Folders
	for _, patch := range patches {
		l.Files, l.Links, l.Folders = append(l.Files, patch.Files...), append(l.Links, patch.Links...), append(l.Folders, patch.Folders...)
		l.held = append(l.held, patch.held...)
		for _, entry := range patch.Skipped {
			if !slices.Contains(l.Skipped, entry) {
				l.skip(entry.Path, entry.Reason)
			}
		}
	}
	l.dropBorrowed(l)
}
