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
)

// staging is the subfolder in which restored files wait until Unstage moves them to their final paths.
const staging = ".dekuper-restore"

// Restored describes what a restore had to leave out.
type Restored struct {
	// NoRoomFor is the disk space in bytes that the other workers' checkpoint files would have needed. It is
	// 0 unless their shards were skipped for lack of space.
	NoRoomFor int64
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
	trees, missing, err := store.readTrees(key, roots)
	if err != nil || len(missing) > 0 {
		return missing, report, err
	}
	sizes := chunkSizes(trees)
	trees = withoutLegacyPartialFiles(trees)
	name := fmt.Sprint(f.dir, roots, share)
	// When resuming a restore, do not check again whether the other workers' shards fit on the disk. The
	// chunks received since the first check have reduced the free space.
	if f.isFilling && f.filling == name {
		share.OwnShards = share.OwnShards || f.noRoomFor > 0
		share.isSpaceChecked = true
	}
	if omittedBytes := share.selectShards(trees, f.dir); !share.isSpaceChecked {
		f.noRoomFor = omittedBytes
	}
	f.isFilling = true
	f.filling = name
	report.NoRoomFor = f.noRoomFor
	unions := []*union{unionOf(filterTrees(trees, func(loc location) bool { return !f.isInWorkingFolder(loc) }), f.dir)}
	unions[0].own = f.filesSavedFromHere(unions[0].files)
	unions[0].former = f.lastTreePaths()
	isWorkingEntry := func(loc location) bool { return f.isInWorkingFolder(loc) && !f.isPrivate(loc) }
	work := unionOf(filterTrees(trees, isWorkingEntry), filepath.Join(f.work, staging))
	staged := []*union{work}
	for _, private := range f.private {
		staged = append(staged, unionOf(private.area.extractEntries(trees), filepath.Join(private.work, staging)))
	}
	for _, desired := range staged {
		if len(desired.places) > 0 {
			unions = append(unions, desired)
			err = os.MkdirAll(desired.dir, plainFolder)
		} else if f.work != "" {
			// The staging folder may still hold files that were restored for another rank.
			err = os.RemoveAll(desired.dir)
		}
		if err != nil {
			return nil, report, err
		}
	}
	files := make([][]*treeFile, len(unions))
	for i, desired := range unions {
		// Copy desired.files now, because unpack deletes the map's entries for files that are up to date.
		files[i] = slices.Collect(maps.Values(desired.files))
	}
	if missing, err = unpack(ctx, name, key, store, unions...); err != nil || len(missing) > 0 {
		return missing, report, err
	}
	f.copies = map[location]*savedCopy{}
	if f.work != "" {
		f.restoredPlaces = map[bool]places{false: unions[0].places, true: work.places}
	}
	borrowed := map[string]borrowedFile{}
	for i, desired := range unions {
		for _, file := range files[i] {
			if file.isBorrowed {
				borrowed[file.Path] = borrowedFile{file.Size, file.MTime}
			}
		}
		if f.work == "" {
			f.rememberRestored(desired.dir, files[i], sizes)
		}
	}
	f.borrowed.Store(&borrowed)
	f.isFilling = false
	f.restored = time.Time{}
	if len(roots) > 0 && len(work.places) == 0 {
		f.restored = time.Now()
		time.Sleep(clockTick)
	}
	return nil, report, nil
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
	entries, err := fs.ReadDir(root.FS(), from)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		source := path.Join(from, entry.Name())
		target := path.Join(to, entry.Name())
		if existing, statErr := root.Lstat(target); statErr == nil && existing.IsDir() && entry.IsDir() {
			unlock(root, target, existing)
			err = moveInto(root, source, target)
		} else if err = root.RemoveAll(target); err == nil {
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
		for _, file := range index.all().Files {
			for _, piece := range file.Parts {
				name := index.Parts[piece[0]]
				sizes[name] = max(sizes[name], headBytes+int(piece[1]+piece[2])+tagBytes)
			}
		}
	}
	return sizes
}
