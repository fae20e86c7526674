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
	// rescanIntervalFactor is the time between full walks of the working folder, as a multiple of a walk's
	// duration. The walks are needed because writes through mmap cause no inotify event.
	rescanIntervalFactor = 1000
	// maxTrackedChanges is the number of changed entries above which every snapshot walks the whole working
	// folder.
	maxTrackedChanges = 1 << 16
)

// written is the set of paths in the working folder that may differ from the task's inputs. Until expiresAt,
// a snapshot checks only these paths instead of walking the whole folder.
type written struct {
	names               map[string]bool
	expiresAt           time.Time
	includesEarlierRuns bool
	// hardLinked is the set of files that had several names during the last walk.
	hardLinked map[fileID]bool
	// deleted is the set of inputs that were gone then. names lacks the entries below them.
	deleted map[string]bool
}

// Excludes reports whether the folder's snapshots leave out the directory with this absolute path.
func (f *Folder) Excludes(dir string) bool {
	if f.isExcludedByTask(dir, true) {
		return true
	}
	for _, private := range f.private {
		if name, isBelow := strings.CutPrefix(dir, private.work+"/"); isBelow {
			return private.area.skips(name)
		}
	}
	name, isInWork := strings.CutPrefix(dir, f.work+"/")
	return f.work != "" && isInWork && (name == staging || name == InheritedFolder || slices.Contains(madeByTools, path.Base(name)))
}

// affectedEntries converts absolute paths into locations relative to f.dir or f.work, and ignores paths
// outside both. It also includes each path's parent folder, which may have become empty.
func (f *Folder) affectedEntries(paths map[string]bool) map[location]bool {
	entries := map[location]bool{}
	for absolute := range paths {
		add := func(dir string, isWork bool) {
			if name, isBelow := strings.CutPrefix(absolute, dir+"/"); isBelow && dir != "" {
				entries[location{name, isWork}] = true
				entries[location{path.Dir(name), isWork}] = true
			}
		}
		add(f.dir, false)
		add(f.work, true)
	}
	maps.DeleteFunc(entries, func(entry location, _ bool) bool { return entry.path == "." })
	return entries
}

// recordChanges adds paths to c.written, the set of changed entries. If the watcher missed events, the set is
// discarded instead, so that the next snapshot walks the whole folder.
func (c *Capturer) recordChanges(paths map[string]bool, isComplete bool) {
	if c.written == nil || !isComplete || len(c.written.names) > maxTrackedChanges {
		c.forgetChanges()
		return
	}
	for entry := range c.folder.affectedEntries(paths) {
		if entry.isWork {
			c.written.names[entry.path] = true
		}
	}
}

// forgetChanges makes the next listing walk the whole working folder.
func (c *Capturer) forgetChanges() { c.written = nil }

func (c *Capturer) newListing(options Wish) *listing {
	l := &listing{
		opens:           options.Ended,
		seen:            map[location]bool{},
		filled:          map[location]bool{},
		isLeftover:      map[location]bool{},
		isOutdated:      c.folder.isOutdated,
		dropBorrowed:    c.folder.Restorer.dropBorrowed,
		excluded:        c.folder.excluded.Load(),
		provenance:      c.folder.provenance,
		isVolume:        c.folder.isVolume,
		start:           c.folder.start,
		inheritedOutput: c.folder.inherited.output,
		foreignFolders:  map[string]bool{},
		changedFolders:  map[string]bool{".": true},
	}
	if began := c.folder.commandBegan.Load(); began != nil {
		l.setupEnded = *began
	}
	if options.WithLeftovers {
		l.leftovers = c.folder.leftovers
	}
	if c.folder.Restorer.state.pending != nil {
		for _, name := range c.folder.Restorer.state.pending.deleted {
			l.deleted = append(l.deleted, location{name, true})
		}
	}
	return l
}

// list collects the entries that a snapshot would include. The caller must close the listing.
func (c *Capturer) list(options Wish) (*listing, error) {
	l := c.newListing(options)
	if c.folder.area != nil {
		return c.listPrivate(l, options)
	}
	err := l.add(c.folder.dir, false, time.Time{})
	if err == nil && c.folder.work != "" {
		// Include restored files that are still in the staging folder. The error is ignored because the
		// staging folder exists only until the command starts.
		_ = l.add(filepath.Join(c.folder.work, staging), true, time.Time{})
		err = c.listWorkingFolder(l, options)
	}
	if err != nil {
		l.close()
		return nil, err
	}
	l.addDeletedOutput(slices.Collect(maps.Keys(l.inheritedOutput))...)
	c.folder.Restorer.dropBorrowed(l)
	return l, nil
}

// listPrivate lists the home or temporary folder. If a command has deleted the folder, the listing is empty.
func (c *Capturer) listPrivate(l *listing, options Wish) (*listing, error) {
	l.area = c.folder.area
	_ = l.add(filepath.Join(c.folder.work, staging), true, time.Time{})
	if !c.folder.filled.IsZero() {
		_ = c.listWorkingFolder(l, options)
	}
	if l.area.crowding.excludeMore(l) {
		l.close()
		c.forgetChanges()
		return c.list(options)
	}
	l.area.crowding.nameExcluded(l)
	return l, nil
}

// listWorkingFolder lists what commands have written to the working folder. While c.written is valid, only
// the paths in that set are checked. Otherwise the whole folder is walked, and c.written is rebuilt.
func (c *Capturer) listWorkingFolder(l *listing, options Wish) error {
	known, withLeftovers := c.written, l.leftovers != nil
	if known != nil && !options.Ended && known.includesEarlierRuns == withLeftovers &&
		time.Now().Before(known.expiresAt) {
		from, err := l.open(c.folder.work, true, c.folder.filled)
		if err != nil {
			return err
		}
		before, pathBytes := l.tree, l.pathBytes
		for _, name := range slices.Sorted(maps.Keys(known.names)) {
			switch isPresent := l.visitEntry(from, name); {
			case isPresent && l.start[name] != nil && isAtOrBelow(name, known.deleted):
				l.addDeletions(c.folder.work, name)
			case !isPresent && l.start.has(name):
				if !isAtOrBelow(path.Dir(name), known.deleted) {
					l.addIfDeleted(from, name)
				}
			case !isPresent:
				delete(known.names, name)
			}
		}
		// inotify does not report the existing name of a file that gets another, so only a walk finds it.
		isNewlyLinked := func(file *treeFile) bool { return file.hasSeveralNames && !known.hardLinked[file.listed.fileID] }
		if !slices.ContainsFunc(l.Files[len(before.Files):], isNewlyLinked) {
			return nil
		}
		l.tree, l.pathBytes = before, pathBytes
	}
	startedAt := time.Now()
	if err := l.add(c.folder.work, true, c.folder.filled); err != nil {
		return err
	}
	l.addDeletions(c.folder.work, slices.Collect(maps.Keys(l.changedFolders))...)
	c.forgetChanges()
	if len(l.Files)+len(l.deleted) < maxTrackedChanges && l.Unnamed == 0 {
		names, deleted, hardLinked := map[string]bool{}, map[string]bool{}, map[fileID]bool{}
		for _, entry := range l.deleted {
			names[entry.path], deleted[entry.path] = true, true
		}
		for _, file := range l.Files {
			if file.hasSeveralNames {
				hardLinked[file.listed.fileID] = true
			}
		}
		for entry := range l.locations() {
			if entry.isWork {
				names[entry.path] = true
			}
		}
		for _, entry := range l.Skipped {
			names[entry.Path] = true
		}
		expiresAt := startedAt.Add(rescanIntervalFactor * time.Since(startedAt))
		c.written = &written{names, expiresAt, withLeftovers, hardLinked, deleted}
	}
	return nil
}

// visitEntry adds one file, symlink or folder to the listing, without recursing. It returns false if a full
// walk would not reach the entry, for example because the entry was deleted or its parent is excluded.
func (l *listing) visitEntry(from source, name string) bool {
	if !l.reaches(from, path.Dir(name)) {
		return false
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

// reaches reports whether a full walk would enter a folder.
func (l *listing) reaches(from source, folder string) bool {
	if folder == "." {
		return true
	} else if !l.reaches(from, path.Dir(folder)) {
		return false
	}
	info, err := from.root.Lstat(folder)
	if err != nil || !info.IsDir() || from.skips(folder) || !l.allows(folder) ||
		l.excluded.has(location{folder, from.isWork}, true) {
		return false
	}
	l.noteFolder(from, folder, info)
	return true
}

// relistEntry lists one entry again, and returns its current state as a patch for applyPatches.
func (l *listing) relistEntry(entry location) *listing {
	patch, from := *l, l.sources[0]
	patch.tree, patch.held = (tree{}), nil
	if entry.isWork {
		from = l.sources[len(l.sources)-1]
	}
	delete(l.seen, entry)
	delete(l.isLeftover, entry)
	isPresent := patch.visitEntry(from, entry.path)
	switch {
	case !entry.isWork:
		patch.addDeletedOutput(entry.path)
	case !l.start.has(entry.path):
	case !isPresent:
		patch.addIfDeleted(from, entry.path)
	case l.start[entry.path] != nil && slices.ContainsFunc(l.deleted, entry.isWithin):
		// A deleted folder has been created again, without its entries.
		patch.addDeletions(from.root.Name(), entry.path)
	}
	return &patch
}

// applyPatches replaces entries of the listing with the newer states that relistEntry returned.
func (l *listing) applyPatches(patches map[location]*listing) {
	if len(patches) == 0 {
		return
	}
	l.remove(func(entry location) bool { return patches[entry] != nil })
	for patched, patch := range patches {
		for _, entry := range patch.deleted {
			if entry == patched || patches[entry] == nil {
				l.deleted = append(l.deleted, entry)
			}
		}
		l.Files = append(l.Files, patch.Files...)
		l.Links = append(l.Links, patch.Links...)
		l.Folders = append(l.Folders, patch.Folders...)
		l.specials = append(l.specials, patch.specials...)
		l.held = append(l.held, patch.held...)
		for _, entry := range patch.Skipped {
			if !slices.Contains(l.Skipped, entry) {
				l.skip(entry.Path, entry.Reason)
			}
		}
	}
	l.dropBorrowed(l)
}

// isWithin reports whether l is the other location, or lies below it.
func (l location) isWithin(other location) bool {
	rest, hasPrefix := strings.CutPrefix(l.path, other.path)
	return l.isWork == other.isWork && hasPrefix && (rest == "" || rest[0] == '/')
}

// isAtOrBelow reports whether a path or any of its parents is in the set.
func isAtOrBelow(name string, set map[string]bool) bool {
	return name != "." && (set[name] || isAtOrBelow(path.Dir(name), set))
}
