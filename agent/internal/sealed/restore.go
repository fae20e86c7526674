package sealed

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"
)

// staging is where files wait, inside the folder that they belong to, until Unstage moves them to their paths.
const staging = ".dekuper-restore"

// Restore makes the folder hold earlier snapshots, as Open does. Entries of the working folder are staged there: see Unstage.
func (f *Folder) Restore(ctx context.Context, key *Key, store *Store, roots []string) (missing []string, err error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	trees, missing, err := store.readTrees(key, roots)
	if err != nil || len(missing) > 0 {
		return missing, err
	}
	sizes := partSizes(trees)
	for at, index := range trees {
		trees[at] = index.all()
		trees[at].Files = slices.DeleteFunc(trees[at].Files, isHalfOfASave)
	}
	unions := []*union{unionOf(pick(trees, func(at location) bool { return !f.isInWork(at) }), f.dir)}
	unions[0].own = f.ownAmong(unions[0].files)
	work := unionOf(pick(trees, f.isInWork), filepath.Join(f.work, staging))
	if len(work.places) > 0 {
		unions = append(unions, work)
		err = os.MkdirAll(work.dir, plainFolder)
	} else if f.work != "" {
		err = os.RemoveAll(work.dir) // It may have the files of another rank.
	}
	if err != nil {
		return nil, err
	}
	files := make([][]*treeFile, len(unions))
	for at, want := range unions {
		files[at] = slices.Collect(maps.Values(want.files)) // unpack forgets those that are in place.
	}
	if missing, err = unpack(ctx, key, store, unions...); err != nil || len(missing) > 0 {
		return missing, err
	}
	f.copies, f.unfinished, f.openSince = map[location]*savedCopy{}, map[location]*savedCopy{}, nil
	for at, want := range unions {
		f.rememberRestored(want.dir, files[at], sizes)
	}
	f.restored = time.Time{}
	if len(roots) > 0 && len(work.places) == 0 {
		f.restored = time.Now()
		time.Sleep(clockTick)
	}
	return nil, nil
}

// Repair replaces the files that a command has left half-written by their copies in earlier snapshots. It returns missing parts
// as Open does.
func (f *Folder) Repair(ctx context.Context, key *Key, store *Store, roots []string, cut Cut) (missing []string, err error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	broken := f.brokenBy(cut)
	if len(broken) == 0 {
		return nil, nil
	}
	trees, missing, err := store.readTrees(key, roots)
	if err != nil || len(missing) > 0 {
		return missing, err
	}
	var unions []*union
	for isWork, dir := range map[bool]string{false: f.dir, true: f.work} {
		want := unionOf(pick(trees, func(at location) bool { return at.isWork == isWork && broken[at] }), filepath.Join(dir, staging))
		if waiting, _ := os.ReadDir(want.dir); len(want.files) == 0 || len(waiting) > 0 { // Restored files may still wait for the setup.
			continue
		}
		if err := os.MkdirAll(want.dir, plainFolder); err != nil {
			return nil, err
		}
		unions = append(unions, want)
	}
	if missing, err = unpack(ctx, key, store, unions...); err != nil || len(missing) > 0 {
		return missing, err
	}
	for _, want := range unions {
		err = errors.Join(err, Unstage(filepath.Dir(want.dir)))
	}
	return nil, err
}

// Unstage lays the files that Restore has staged in dir over those that are there. A task's setup runs before that, so that
// `git clone` or `mkdir` in it find the folder as in the first pod. If nothing is staged, it does nothing.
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

// moveInto moves the entries of one folder into another, and removes the empty folder. It merges folders of the same name.
func moveInto(root *os.Root, from, to string) error {
	entries, err := fs.ReadDir(root.FS(), from)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		source, target := path.Join(from, entry.Name()), path.Join(to, entry.Name())
		if there, absent := root.Lstat(target); absent == nil && there.IsDir() && entry.IsDir() {
			unlock(root, target, there)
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

func (f *Folder) isInWork(at location) bool { return at.isWork && f.work != "" }

func pick(trees []*tree, passes func(location) bool) []*tree {
	picked := make([]*tree, len(trees))
	for at, index := range trees {
		picked[at] = index.only(passes)
	}
	return picked
}

// partSizes computes the sealed bytes of the trees' parts from the ranges that their files use.
func partSizes(trees []*tree) map[string]int {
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
