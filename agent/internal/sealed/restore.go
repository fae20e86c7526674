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
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// staging is the subfolder in which restored files wait until Unstage moves them to their final paths.
const staging = ".dekuper-restore"

// Restorer fills a Folder from snapshots, rolls it back, and adds the outputs of earlier runs. Each step takes the
// Folder's write lock, so no snapshot runs at the same time.
type Restorer struct {
	folder *Folder
	state  restoreState

	// restoredPaths has the paths that the last Restore of an output brought back.
	restoredPaths outputPaths
	// legacyRestoredAt is the time of that restore if its snapshot did not mark the entries of the working folder,
	// and zero otherwise. See isOutdated.
	legacyRestoredAt time.Time
	// savedOutput describes the snapshot of the last restore or rollback, and warnings says what it lacked.
	savedOutput savedPaths
	warnings    []string
	// inheritedFiles covers all runs in this pod.
	inheritedFiles matches
	deletedInputs  deletedInputs
	// borrowed has the checkpoint files of other workers. It is read without the lock.
	borrowed atomic.Pointer[borrowedFiles]
}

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
func (r *Restorer) Restore(ctx context.Context, key *Key, store *Store, roots []string) (missing []string, err error) {
	missing, _, err = r.RestoreShare(ctx, key, store, roots, Share{})
	return missing, err
}

// RestoreShare is like Restore, but for a checkpoint that several workers wrote. share selects the files that
// this worker gets.
func (r *Restorer) RestoreShare(
	ctx context.Context,
	key *Key,
	store *Store,
	roots []string,
	share Share,
) (missing []string, report Restored, err error) {
	r.folder.lock.Lock()
	defer r.folder.lock.Unlock()
	r.folder.Capturer.thaw()
	indexes, missing, err := store.readTrees(key, roots)
	if err != nil || len(missing) > 0 {
		return missing, report, err
	}
	sizes := chunkSizes(indexes)
	trees := withoutLegacyPartialFiles(indexes)
	name := fmt.Sprint(r.folder.dir, roots, share)
	// When resuming a restore, do not check again whether the other workers' shards fit on the disk. The
	// chunks received since the first check have reduced the free space.
	isResumed := r.state.isResuming(name)
	r.state.beginUnpacking(name)
	report = share.selectShards(trees, func() int64 {
		if !isResumed {
			r.state.noRoomFor = bytesWithoutRoom(trees, r.folder.dir)
		}
		return r.state.noRoomFor
	})
	target := r.targetOf(trees, staging)
	target.own.former = r.folder.saved.lastTreePaths()
	unions := []*union{target.own}
	for _, desired := range target.overlays() {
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
	var strays *union
	if r.folder.strays != nil {
		if strays, err = r.folder.strays.prepareRestore(trees); err != nil {
			return nil, report, err
		}
		unions = append(unions, strays)
	}
	if missing, err = unpack(ctx, name, key, store, unions...); err != nil || len(missing) > 0 {
		return missing, report, err
	}
	if strays != nil {
		if err := r.folder.strays.finishRestore(indexes, strays); err != nil {
			return nil, report, err
		}
	}
	if r.folder.work == "" {
		err = r.finishRestore(target.own, share.ownFolders(trees), sizes)
	} else {
		r.rememberRestoredScratch(indexes)
		err = r.finishOutputRestore(target)
	}
	if err == nil {
		r.state.finishUnpacking()
	}
	return nil, report, err
}

// restoreTarget has the entries that a restore or rollback must put into each directory.
type restoreTarget struct {
	// own is for Folder.dir.
	own *union
	// Only an output has these: one union for the working folder, and one for each of Folder.private.
	work    *union
	private []*union
}

// overlays returns the unions that go on top of the inputs or the image, that of the working folder first.
func (t restoreTarget) overlays() []*union {
	if t.work == nil {
		return nil
	}
	return append([]*union{t.work}, t.private...)
}

func (t restoreTarget) outputPaths() outputPaths { return outputPaths{t.own.places, t.work.places} }

// outputPaths has a snapshot's paths in the output folder and in the working folder.
type outputPaths struct{ output, work places }

func (p outputPaths) has(entry location) bool {
	paths := p.output
	if entry.isWork {
		paths = p.work
	}
	_, found := paths[entry.path]
	return found
}

// targetOf divides trees among Folder.dir and, for an output, the given subfolder of the working folder and of
// each private folder.
func (r *Restorer) targetOf(trees []*tree, subfolder string) (target restoreTarget) {
	combine := func(trees []*tree, dir, place string) *union {
		desired := unionOf(trees, dir)
		desired.place, desired.isMatch = place, r.folder.provenance.isMatch
		return desired
	}
	target.own = combine(filterTrees(trees, func(loc location) bool { return !r.folder.isInWorkingFolder(loc) }), r.folder.dir, r.folder.dir)
	if r.folder.work == "" {
		return target
	}
	isWorkingEntry := func(loc location) bool { return loc.isWork && !r.folder.isPrivate(loc) }
	target.work = combine(filterTrees(trees, isWorkingEntry), filepath.Join(r.folder.work, subfolder), r.folder.work)
	for _, private := range r.folder.private {
		area := private.area
		target.private = append(target.private, combine(area.extractEntries(trees), filepath.Join(area.Dir, subfolder), area.Place))
	}
	return target
}

// finishRestore completes an unpacked checkpoint or volume.
func (r *Restorer) finishRestore(own *union, ownFolders map[string]*attributes, sizes map[string]int) error {
	entries, mode := own.restoredEntries(false), finishExactly
	if r.folder.isVolume {
		mode = finishWithoutWaiting
	}
	for _, entry := range entries {
		if entry.kind == unix.S_IFDIR {
			entry.listedAs = ownFolders[entry.name]
		}
	}
	if err := r.folder.provenance.finish(entries, mode); err != nil {
		return err
	}
	r.folder.saved.copies = map[location]*savedCopy{}
	r.rememberRestored(r.folder.dir, slices.Collect(maps.Values(own.files)), sizes)
	r.borrowed.Store(borrowedFilesOf(own))
	return nil
}

func (r *Restorer) finishOutputRestore(target restoreTarget) error {
	own := target.own
	r.restoredPaths = target.outputPaths()
	r.legacyRestoredAt, r.savedOutput = time.Time{}, savedPathsOf(own)
	entries := own.restoredEntries(false)
	// Release 0.1.0 did not mark the entries of the working folder. See isOutdated.
	isExact := func(entry *restoredEntry) bool { return entry.exact != exact{} }
	if len(own.places) > 0 && len(target.work.places) == 0 && !slices.ContainsFunc(entries, isExact) {
		r.legacyRestoredAt, entries = time.Now(), nil
		time.Sleep(clockTick)
	}
	return r.deferFinishing(entries, target, true)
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
