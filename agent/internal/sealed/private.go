package sealed

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// maxPrivateFiles limits the files saved from the home or temporary folder, so that a dataset in /tmp
	// cannot exhaust the agent's memory and lose the task's output.
	maxPrivateFiles    = 100_000
	maxBaselineEntries = 20_000
)

// Area is the home or temporary folder of the task's container. These folders are called private because
// their files may contain credentials, so snapshots store them separately from the ordinary output.
type Area struct {
	// Name is "home" or "tmp".
	Name string
	// Dir is the path through which the agent reaches the folder.
	Dir string
	// Place is the folder's path inside the task's container.
	Place string
	// Excluded lists the subfolders that other snapshots already cover, by their paths in the task's
	// container.
	Excluded []string

	// baseline records the entries that existed before the first command, so that unchanged ones are not
	// saved. Checking ctime is not enough, because ctime also changes when an image's files are shared
	// through hard links.
	baseline map[string]stamp
	// oversizedFolders is the set of folders that are excluded for having too many files.
	oversizedFolders sync.Map
	// maxFiles overrides maxPrivateFiles unless it is zero.
	maxFiles int
}

// AddPrivate makes the output's snapshots include what commands write into these areas. Call it before the
// first restore or command.
func (f *Folder) AddPrivate(areas ...*Area) {
	f.lock.Lock()
	defer f.lock.Unlock()
	for _, area := range areas {
		f.private = append(f.private, &Folder{work: area.Dir, area: area, Spare: f.Spare})
	}
}

// withPrivateFolders returns f, followed by the home and temporary folders that are saved with it.
func (f *Folder) withPrivateFolders() []*Folder {
	f.lock.Lock()
	defer f.lock.Unlock()
	return append([]*Folder{f}, f.private...)
}

// skips reports whether snapshots exclude a subfolder of the area.
func (a *Area) skips(folder string) bool {
	_, isCrowded := a.oversizedFolders.Load(folder)
	return isCrowded || belongsToAgent(folder) || slices.Contains(a.Excluded, path.Join(a.Place, folder)) ||
		IsCache(a.Dir, folder)
}

func belongsToAgent(name string) bool { return strings.HasPrefix(name, ".dekuper") }

// holds reports whether a changed entry is worth saving. It rejects entries that would be useless on another
// machine: sockets, symlinks that point outside the folder, and empty top-level files (usually lock files).
func (a *Area) holds(name string, info fs.FileInfo, target string) bool {
	_, isCrowded := a.oversizedFolders.Load(topVisibleFolder(name))
	switch {
	case isCrowded || belongsToAgent(name) || a.baseline[name].withoutCtime() == stampOf(info).withoutCtime():
		return false
	case info.Mode().Type() == fs.ModeSymlink:
		return staysInside(name, target)
	}
	return info.Mode().IsRegular() && (info.Size() > 0 || strings.Contains(name, "/"))
}

// topVisibleFolder returns a file's path up to its first non-hidden folder. For example, data/a/b.txt gives
// `data`, and .cache/tool/a/b.txt gives `.cache/tool`.
func topVisibleFolder(name string) string {
	folders := strings.Split(path.Dir(name), "/")
	visible := slices.IndexFunc(folders, func(folder string) bool { return !strings.HasPrefix(folder, ".") })
	if visible >= 0 {
		folders = folders[:visible+1]
	}
	return path.Join(folders...)
}

// excludeFolderWithMostFiles excludes the top-level folder with the most files from all later listings. The
// whole folder is excluded, because a script would mistake a partly restored dataset for a complete one.
func (a *Area) excludeFolderWithMostFiles(listed *listing) {
	counts := map[string]int{}
	for entry := range listed.locations() {
		counts[topVisibleFolder(entry.path)]++
	}
	byCount := func(first, second string) int { return counts[first] - counts[second] }
	largest := slices.MaxFunc(slices.Collect(maps.Keys(counts)), byCount)
	a.oversizedFolders.Store(largest, true)
}

// preparePrivateFolder moves restored files into the home or temporary folder, on top of what the setup
// script wrote. isFirst is true for the run's first command, and makes snapshots include every change after
// the time given in since.
func (f *Folder) preparePrivateFolder(since time.Time, isFirst bool) error {
	f.lock.Lock()
	defer f.lock.Unlock()
	root, err := os.OpenRoot(f.work)
	if err != nil {
		return err
	}
	defer root.Close()
	f.written = nil
	if isFirst {
		f.filled = since
	}
	if f.area.baseline == nil {
		f.area.baseline = f.area.scanBaseline(root)
	}
	// Snapshots detect changes by ctime, and moving a folder does not update the ctime of its files. This
	// no-op chown does, so the next snapshot includes every restored file.
	_ = fs.WalkDir(root.FS(), staging, func(name string, _ fs.DirEntry, _ error) error {
		_ = root.Lchown(name, -1, -1)
		return nil
	})
	return Unstage(f.work)
}

func (a *Area) scanBaseline(root *os.Root) map[string]stamp {
	entries := map[string]stamp{}
	_ = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if len(entries) == maxBaselineEntries {
			return fs.SkipAll
		}
		if err != nil || (name != "." && entry.IsDir() && a.skips(name)) {
			return fs.SkipDir
		}
		if info, err := entry.Info(); err == nil {
			entries[name] = stampOf(info)
		}
		return nil
	})
	return entries
}

// resetPrivateForNextRun marks everything written to the home or temporary folder so far as belonging to
// earlier runs.
func (f *Folder) resetPrivateForNextRun() {
	f.lock.Lock()
	defer f.lock.Unlock()
	if f.leftovers == nil && !f.filled.IsZero() {
		f.leftovers = &leftovers{since: f.filled}
	}
	f.parts, f.filled = nil, time.Time{}
}

// removeNewerPrivate deletes the files that commands have added to the home or temporary folder since the
// snapshot described by desired. It also deletes any folders that become empty.
func (f *Folder) removeNewerPrivate(desired *union, skipped map[string]bool) error {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.thaw()
	listed, err := f.list(Wish{Ended: true})
	if err != nil {
		return err
	}
	defer listed.close()
	for entry := range listed.locations() {
		for name := entry.path; name != "."; name = path.Dir(name) {
			_, isWanted := desired.places[name]
			_, wasThere := f.area.baseline[name]
			if isWanted || wasThere || skipped[path.Join(f.area.Place, name)] {
				break
			}
			if err := listed.sources[len(listed.sources)-1].root.Remove(name); err != nil {
				break
			}
		}
	}
	return nil
}

// RecordCommandStart marks the end of the task's setup script in this pod. RollBack never removes files that
// the setup script wrote.
func (f *Folder) RecordCommandStart() (err error) {
	now := time.Now()
	isFirst := f.commandBegan.CompareAndSwap(nil, &now)
	if isFirst {
		time.Sleep(clockTick)
	}
	for _, private := range f.private {
		err = errors.Join(err, private.preparePrivateFolder(now, isFirst))
	}
	return err
}

// CommandStartedAt returns when the run's first command started in this pod, or nil if none has.
func (f *Folder) CommandStartedAt() *time.Time { return f.commandBegan.Load() }
