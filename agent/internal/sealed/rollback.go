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

// CanRollBack tells whether a command has begun, and has got the restored files.
func (f *Folder) CanRollBack() bool {
	_, err := os.Lstat(filepath.Join(f.work, staging))
	return f.commandBegan.Load() != nil && err != nil
}

// RollBack undoes what commands in this pod have written since a snapshot of the output, and returns missing parts as Open does.
// Entries that no snapshot can hold stay. The inputs that it has removed come back with Inputs.Reopen.
// isOwn is false for the snapshot of another worker, whose files may have the same sizes and dates as this one's.
func (f *Folder) RollBack(ctx context.Context, key *Key, store *Store, roots []string, isOwn bool, inputs *Inputs) (missing []string, err error) {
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
	if missing, err = unpack(ctx, name, key, store, slices.AppendSeq(private, maps.Values(unions))...); err == nil && len(missing) == 0 {
		f.isFilling = false
	}
	return missing, err
}

// removeNewer removes what commands have written, or an earlier restore, unless the trees have it or had to leave it out.
func (f *Folder) removeEntriesNotInSnapshot(trees []*tree, unions map[bool]*union, private []*union, since time.Time, inputs *Inputs) error {
	skipped := map[string]bool{}
	for _, index := range trees {
		if index.Unnamed > 0 { // Any entry may be among those.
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
	for _, entry := range slices.Backward(slices.Collect(listed.locations())) { // Folders follow their entries.
		root := listed.sources[0].root
		if entry.isWork {
			root = listed.sources[len(listed.sources)-1].root
		}
		info, err := root.Lstat(entry.path)
		_, isWanted := unions[entry.isWork].places[entry.path]
		_, wasRestored := f.restoredPlaces[entry.isWork][entry.path]
		if err != nil || isWanted || skipped[entry.path] || !wasRestored && !changedAt(info).After(since) || entry.isWork && inputs.mustSurviveRollback(entry.path, info) {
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
