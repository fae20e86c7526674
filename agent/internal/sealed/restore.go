package sealed

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// staging is the subfolder in which restored files wait until Unstage moves them to their final paths.
const staging = ".dekuper-restore"

// Restored describes what a restore had to leave out.
type Restored struct {
	// NoRoomFor is the disk space in bytes that the other workers' checkpoint files would have needed. It is
	// 0 unless their shards were skipped for lack of space.
	NoRoomFor int64
	// Omitted has the sorted paths of the other workers' shards that were skipped.
	Omitted []string
	// KeptWhole is a pattern for shards that were restored in spite of Share.OwnShards, or "".
	KeptWhole string
}

// Restore unpacks the snapshots whose hashes are in roots, or returns the chunks that are still missing.
// Files that belong in the working folder stay in a staging folder until Unstage is called.
func (f *Folder) Restore(ctx context.Context, key *Key, store *Store, roots []string) (missing []string, err error) {
	missing, _, err = f.RestoreShare(ctx, key, store, roots, Share{})
	return missing, err
}

// RestoreShare is like Restore, but for a checkpoint that several workers wrote. share selects the files that
// this worker gets.
func (f *Folder) RestoreShare(
	ctx context.Context,
	key *Key,
	store *Store,
	roots []string,
	share Share,
) (missing []string, report Restored, err error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.thaw()
	indexes, missing, err := store.readTrees(key, roots)
	if err != nil || len(missing) > 0 {
		return missing, report, err
	}
	sizes := chunkSizes(indexes)
	trees := withoutLegacyPartialFiles(indexes)
	name := fmt.Sprint(f.dir, roots, share)
	// When resuming a restore, do not check again whether the other workers' shards fit on the disk. The
	// chunks received since the first check have reduced the free space.
	isResumed := f.isFilling && f.filling == name
	report = share.selectShards(trees, func() int64 {
		if !isResumed {
			f.noRoomFor = bytesWithoutRoom(trees, f.dir)
		}
		return f.noRoomFor
	})
	f.isFilling = true
	f.filling = name
	own, staged := f.unionsOf(trees, staging)
	own.former = f.lastTreePaths()
	unions := []*union{own}
	for _, desired := range staged {
		if len(desired.places) > 0 {
			unions = append(unions, desired)
			err = os.MkdirAll(desired.dir, plainFolder)
		} else {
			// The staging folder may still hold files that were restored for another rank.
			err = os.RemoveAll(desired.dir)
		}
		if err != nil {
			return nil, report, err
		}
	}
	if missing, err = unpack(ctx, name, key, store, unions...); err != nil || len(missing) > 0 {
		return missing, report, err
	}
	if f.work == "" {
		err = f.finishRestore(own, share.ownFolders(trees), sizes)
	} else {
		f.rememberRestoredScratch(indexes)
		err = f.finishOutputRestore(own, staged)
	}
	f.isFilling = err != nil
	return nil, report, err
}

// unionsOf divides trees among f.dir and, for an output, the given subfolder of the working folder and of
// each private folder.
func (f *Folder) unionsOf(trees []*tree, subfolder string) (own *union, work []*union) {
	combine := func(trees []*tree, dir, place string) *union {
		desired := unionOf(trees, dir)
		desired.place, desired.isMatch = place, f.provenance.isMatch
		return desired
	}
	own = combine(filterTrees(trees, func(loc location) bool { return !f.isInWorkingFolder(loc) }), f.dir, f.dir)
	if f.work == "" {
		return own, nil
	}
	isWorkingEntry := func(loc location) bool { return loc.isWork && !f.isPrivate(loc) }
	work = []*union{combine(filterTrees(trees, isWorkingEntry), filepath.Join(f.work, subfolder), f.work)}
	for _, private := range f.private {
		area := private.area
		work = append(work, combine(area.extractEntries(trees), filepath.Join(area.Dir, subfolder), area.Place))
	}
	return own, work
}

// finishRestore completes an unpacked checkpoint or volume.
func (f *Folder) finishRestore(own *union, ownFolders map[string]*attributes, sizes map[string]int) error {
	entries, mode := own.restoredEntries(false), finishExactly
	if f.isVolume {
		mode = finishWithoutWaiting
	}
	for _, entry := range entries {
		if entry.kind == unix.S_IFDIR {
			entry.listedAs = ownFolders[entry.name]
		}
	}
	if err := f.provenance.finish(entries, mode); err != nil {
		return err
	}
	f.copies = map[location]*savedCopy{}
	f.rememberRestored(f.dir, slices.Collect(maps.Values(own.files)), sizes)
	f.borrowed.Store(borrowedFilesOf(own))
	return nil
}

func (f *Folder) finishOutputRestore(own *union, staged []*union) error {
	f.restoredPlaces = map[bool]places{false: own.places, true: staged[0].places}
	f.restored, f.savedOutput = time.Time{}, savedPathsOf(own)
	entries := own.restoredEntries(false)
	// Release 0.1.0 did not mark the entries of the working folder. See isOutdated.
	isExact := func(entry *restoredEntry) bool { return entry.exact != exact{} }
	if len(own.places) > 0 && len(staged[0].places) == 0 && !slices.ContainsFunc(entries, isExact) {
		f.restored, entries = time.Now(), nil
		time.Sleep(clockTick)
	}
	return f.deferFinishing(entries, staged, true)
}

// Unstage moves the files that Restore staged in dir to their final paths, replacing existing ones. It runs
// after the setup script, so that the script's `git clone` or `mkdir` does not collide with restored files.
func Unstage(dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if _, err := root.Lstat(staging); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return moveInto(root, staging, ".")
}

// moveInto moves the entries of one folder into another, and removes the empty folder. It merges folders of
// the same name.
func moveInto(root *os.Root, from, to string) error {
	entries, err := fs.ReadDir(anyNames{root}, from)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		source := path.Join(from, entry.Name())
		target := path.Join(to, entry.Name())
		if existing, statErr := root.Lstat(target); statErr == nil && existing.IsDir() && entry.IsDir() {
			unlock(root, target, existing)
			err = moveInto(root, source, target)
		} else if err = removeAll(root, target); err == nil {
			err = root.Rename(source, target)
		}
		if err != nil {
			return err
		}
	}
	return root.Remove(from)
}

func (f *Folder) isInWorkingFolder(loc location) bool { return loc.isWork && f.work != "" }

func filterTrees(trees []*tree, keep func(location) bool) []*tree {
	picked := make([]*tree, len(trees))
	for i, index := range trees {
		picked[i] = index.only(keep)
	}
	return picked
}

// chunkSizes computes the encrypted size of each chunk from the byte ranges that files occupy in it.
func chunkSizes(trees []*tree) map[string]int {
	sizes := map[string]int{}
	for _, index := range trees {
		for _, file := range index.withShadowed().Files {
			for _, piece := range file.Parts {
				name := index.Parts[piece[0]]
				sizes[name] = max(sizes[name], headBytes+int(piece[1]+piece[2])+tagBytes)
			}
		}
	}
	return sizes
}
