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
		want := unionOf(trees, dir)
		want.former, want.own = places{}, map[string]bool{}
		for name := range want.files {
			want.own[name] = isOwn
		}
		return want
	}
	for isWork, dir := range map[bool]string{false: f.dir, true: f.work} {
		isHere := func(entry location) bool { return entry.isWork == isWork && !f.isPrivate(entry) }
		unions[isWork] = inPlace(pick(withoutReleasedHalves(trees), isHere), dir)
	}
	var private []*union
	for _, one := range f.private {
		private = append(private, inPlace(one.area.pick(trees), one.work))
	}
	name := fmt.Sprint("back ", f.dir, roots)
	if !f.isFilling || f.filling != name {
		if err := f.removeNewer(trees, unions, private, *f.commandBegan.Load(), inputs); err != nil {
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
func (f *Folder) removeNewer(trees []*tree, unions map[bool]*union, private []*union, since time.Time, inputs *Inputs) error {
	skipped := map[string]bool{}
	for _, index := range trees {
		if index.Unnamed > 0 { // Any entry may be among those.
			return nil
		}
		for _, entry := range index.Skipped {
			skipped[entry.Path] = true
		}
	}
	for at, one := range f.private {
		if err := one.removeNewerPrivate(private[at], skipped); err != nil {
			return err
		}
	}
	found, err := f.list(Wish{Ended: true})
	if err != nil {
		return err
	}
	defer found.close()
	for _, entry := range slices.Backward(slices.Collect(found.locations())) { // Folders follow their entries.
		root := found.sources[0].root
		if entry.isWork {
			root = found.sources[len(found.sources)-1].root
		}
		info, err := root.Lstat(entry.path)
		_, isWanted := unions[entry.isWork].places[entry.path]
		_, wasRestored := f.restoredPlaces[entry.isWork][entry.path]
		if err != nil || isWanted || skipped[entry.path] || !wasRestored && !changedAt(info).After(since) || entry.isWork && inputs.isKept(entry.path, info) {
			continue
		}
		if err := root.Remove(entry.path); err != nil && !info.IsDir() {
			return err
		}
		if entry.isWork {
			inputs.noteRemoved(entry.path)
		}
	}
	return nil
}
