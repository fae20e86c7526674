package sealed

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// CanRollBack reports whether a command has started in this pod, and no restored files are still staged.
func (f *Folder) CanRollBack() bool {
	_, err := os.Lstat(filepath.Join(f.work, staging))
	return f.commandBegan.Load() != nil && err != nil
}

// RollBack undoes what commands in this pod have written since a snapshot of the output, or returns the
// chunks that are still missing. Entries that snapshots cannot include are left alone. Modified input files
// may be deleted, so call Inputs.Reopen afterwards to restore the originals.
//
// isOwn is false for another worker's snapshot, whose files may differ from the local ones despite equal
// sizes and modification times.
func (f *Folder) RollBack(
	ctx context.Context,
	key *Key,
	store *Store,
	roots []string,
	isOwn bool,
	inputs *Inputs,
) (missing []string, err error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.thaw()
	trees, missing, err := store.readTrees(key, roots)
	if err != nil || len(missing) > 0 {
		return missing, err
	}
	unions := map[bool]*union{}
	inPlace := func(trees []*tree, dir string) *union {
		desired := unionOf(trees, dir)
		desired.former, desired.own = places{}, map[string]bool{}
		for name := range desired.files {
			desired.own[name] = isOwn
		}
		return desired
	}
	for isWork, dir := range map[bool]string{false: f.dir, true: f.work} {
		isHere := func(entry location) bool { return entry.isWork == isWork && !f.isPrivate(entry) }
		unions[isWork] = inPlace(filterTrees(withoutLegacyPartialFiles(trees), isHere), dir)
	}
	var private []*union
	for _, folder := range f.private {
		private = append(private, inPlace(folder.area.extractEntries(trees), folder.work))
	}
	name := fmt.Sprint("back ", f.dir, roots)
	if !f.isFilling || f.filling != name {
		if err := f.removeEntriesNotInSnapshot(trees, unions, private, *f.commandBegan.Load(), inputs); err != nil {
			return nil, err
		}
	}
	f.isFilling, f.filling = true, name
	missing, err = unpack(ctx, name, key, store, slices.AppendSeq(private, maps.Values(unions))...)
	if err == nil && len(missing) == 0 {
		f.isFilling = false
	}
	return missing, err
}

// removeEntriesNotInSnapshot deletes the entries that commands or an earlier restore have written, except for
// those that the snapshot contains or lists as skipped.
func (f *Folder) removeEntriesNotInSnapshot(
	trees []*tree,
	unions map[bool]*union,
	private []*union,
	since time.Time,
	inputs *Inputs,
) error {
	skipped := map[string]bool{}
	for _, index := range trees {
		// The snapshot's list of skipped entries is incomplete, so no entry is known to be safe to delete.
		if index.Unnamed > 0 {
			return nil
		}
		for _, entry := range index.Skipped {
			skipped[entry.Path] = true
		}
	}
	for i, folder := range f.private {
		if err := folder.removeNewerPrivate(private[i], skipped); err != nil {
			return err
		}
	}
	listed, err := f.list(Wish{Ended: true})
	if err != nil {
		return err
	}
	defer listed.close()
	// Iterate backwards, so that each folder is emptied before it is removed.
	for _, entry := range slices.Backward(slices.Collect(listed.locations())) {
		root := listed.sources[0].root
		if entry.isWork {
			root = listed.sources[len(listed.sources)-1].root
		}
		info, err := root.Lstat(entry.path)
		_, isWanted := unions[entry.isWork].places[entry.path]
		_, wasRestored := f.restoredPlaces[entry.isWork][entry.path]
		if err != nil || isWanted || skipped[entry.path] {
			continue
		}
		predatesCommand := !wasRestored && !changedAt(info).After(since)
		if predatesCommand || (entry.isWork && inputs.mustSurviveRollback(entry.path, info)) {
			continue
		}
		if err := root.Remove(entry.path); err != nil && !info.IsDir() {
			return err
		}
		if entry.isWork {
			inputs.recordRemoved(entry.path)
		}
	}
	return nil
}
