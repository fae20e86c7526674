package sealed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
)

// InheritedFolder is the subfolder of the working folder in which inherited files wait until the command starts,
// so that the setup script's `git clone` or `mkdir` does not collide with them.
const InheritedFolder = ".dekuper-inherited"

// inheritance holds the files that a run takes over from the outputs of earlier runs.
//
// They lie on top of the inputs and below the run's own snapshots. Like inputs, they are unpacked in every
// pod, so snapshots and the result have only what a command has changed or deleted.
type inheritance struct {
	// staged holds the working folder's entries of each tree, by its root.
	staged map[string]*union
	// deleted is the set of paths in the working folder that the earlier runs have removed.
	deleted      map[string]bool
	work, output places
}

func newInheritance() inheritance {
	return inheritance{staged: map[string]*union{}, deleted: map[string]bool{}, work: places{}, output: places{}}
}

// Inherit unpacks an earlier run's output, or returns the chunks that are still missing. Call it for each tree
// in turn after every Restore or RollBack. A later tree replaces the entries of an earlier one. rank is as in
// Inputs.
func (r *Restorer) Inherit(ctx context.Context, key *Key, store *Store, root string, rank int) (missing []string, err error) {
	r.folder.lock.Lock()
	defer r.folder.lock.Unlock()
	index, missing, err := store.readTree(key, root)
	if err != nil || len(missing) > 0 {
		return missing, err
	}
	index = index.all()
	index.filterByRank(rank)
	unions := []*union{r.outputToInherit(index.only(func(entry location) bool { return !entry.isWork }))}
	mustStage := r.folder.start == nil && r.folder.inherited.staged[root] == nil
	if mustStage {
		work := r.workToInherit(index.only(func(entry location) bool { return entry.isWork }))
		if err := os.MkdirAll(work.dir, plainFolder); err != nil {
			return nil, err
		}
		unions = append(unions, work)
	}
	if missing, err = unpack(ctx, fmt.Sprint("inherit ", root, rank, mustStage), key, store, unions...); err != nil || len(missing) > 0 {
		return missing, err
	}
	if mustStage {
		r.folder.inherited.staged[root] = unions[1]
	}
	return nil, r.finishInherited(r.folder.dir, unions[0])
}

// outputToInherit selects the entries of Folder.dir that the restored snapshot has neither replaced nor deleted.
func (r *Restorer) outputToInherit(index *tree) *union {
	maps.Copy(r.folder.inherited.output, unionOf([]*tree{index}, r.folder.dir).places)
	index = index.only(func(entry location) bool { return !r.savedOutput.overrides(entry.path) })
	index.Files = slices.DeleteFunc(index.Files, func(file *treeFile) bool { return r.hasInherited(r.folder.dir, file, index) })
	desired := unionOf([]*tree{index}, r.folder.dir)
	desired.former = places{}
	return desired
}

// workToInherit selects the entries to stage. A kept pod may still have some from its last run.
func (r *Restorer) workToInherit(index *tree) *union {
	for _, entry := range index.deleted {
		r.folder.inherited.deleted[entry.path] = true
	}
	maps.Copy(r.folder.inherited.work, unionOf([]*tree{index}, r.folder.work).places)
	index.Files = slices.DeleteFunc(index.Files, func(file *treeFile) bool {
		return file.Rank == nil && !isAtOrBelow(file.Path, r.folder.inherited.deleted) && r.hasInherited(r.folder.work, file, index)
	})
	desired := unionOf([]*tree{index}, filepath.Join(r.folder.work, InheritedFolder))
	desired.former, desired.place = places{}, r.folder.work
	return desired
}

// hasInherited reports whether a file of the index is in dir, as this pod has unpacked it.
func (r *Restorer) hasInherited(dir string, file *treeFile, index *tree) bool {
	if len(r.inheritedFiles) == 0 {
		return false
	}
	info, err := os.Lstat(filepath.Join(dir, file.Path))
	return err == nil && r.inheritedFiles.has(stampOf(info), file.entryHash(index.Parts))
}

// placeInherited repeats the earlier runs' deletions in the working folder, and moves their files there. A file
// that their setup script wrote gives way to the one that this run's script has built.
func (r *Restorer) placeInherited(root *os.Root) error {
	if len(r.folder.inherited.staged) == 0 {
		return nil
	}
	if err := repeatDeletions(root, slices.Sorted(maps.Keys(r.folder.inherited.deleted))); err != nil {
		return err
	}
	staged := slices.Collect(maps.Values(r.folder.inherited.staged))
	for _, desired := range staged {
		for name, file := range desired.files {
			if !file.BySetup {
				continue
			}
			if info, err := root.Lstat(name); err == nil && changedAt(info).After(r.folder.filled) {
				if err := root.RemoveAll(path.Join(InheritedFolder, name)); err != nil {
					return err
				}
				delete(desired.places, name)
			}
		}
	}
	if err := moveInto(root, InheritedFolder, "."); err != nil {
		return fmt.Errorf("cannot put the files of the earlier run in place: %w", err)
	}
	clear(r.folder.inherited.staged)
	return r.finishInherited(r.folder.work, staged...)
}

// finishInherited gives the entries in dir their modes and dates, and makes them count as unchanged.
func (r *Restorer) finishInherited(dir string, unions ...*union) error {
	var entries []*restoredEntry
	for _, desired := range unions {
		for _, entry := range desired.restoredEntries(true) {
			entry.top = dir
			entries = append(entries, entry)
		}
	}
	// The Folder's own record must go on describing the last restore.
	finished := newProvenance()
	if err := finished.finish(entries, finishExactly); err != nil {
		return err
	}
	r.inheritedFiles = append(r.inheritedFiles, finished.restored...)
	slices.Sort(r.inheritedFiles)
	r.folder.provenance.lock.Lock()
	defer r.folder.provenance.lock.Unlock()
	for _, desired := range unions {
		for name := range desired.places {
			if info, err := os.Lstat(filepath.Join(dir, name)); err == nil {
				r.folder.provenance.pristine[hashOf(name, stampOf(info))] = true
			}
		}
	}
	return nil
}

// savedPaths describes the output folder in a snapshot.
type savedPaths struct {
	places  places
	deleted map[string]bool
}

func savedPathsOf(restored *union) savedPaths {
	saved := savedPaths{restored.places, map[string]bool{}}
	for _, name := range restored.deletions() {
		saved.deleted[name] = true
	}
	return saved
}

func (s savedPaths) overrides(name string) bool {
	_, isSaved := s.places[name]
	return isSaved || isAtOrBelow(name, s.places) || isAtOrBelow(name, s.deleted)
}

// addDeletedOutput lists the inherited entries of the output folder that are gone.
func (l *listing) addDeletedOutput(names ...string) {
	for _, name := range names {
		isFile, isInherited := l.inheritedOutput[name]
		if !isInherited {
			continue
		}
		entry := location{name, false}
		if _, err := l.sources[0].root.Lstat(name); errors.Is(err, os.ErrNotExist) &&
			!l.excluded.has(entry, !isFile) && l.takeRoom(len(name)) {
			l.deleted = append(l.deleted, entry)
		}
	}
}
