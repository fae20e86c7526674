package sealed

import (
	"cmp"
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
	// maxPrivateFiles bounds the agent's memory, so that a dataset in /tmp cannot cost the ordinary output.
	maxPrivateFiles = 100_000
	maxBaselineEntries     = 20_000
)

// Area is the home or temporary folder of the task's container. What a command writes there may hold credentials, so the
// output's tree keeps it apart from the ordinary files.
type Area struct {
	Name  string // "home" or "tmp".
	Dir   string // Where this process finds it.
	Place string // Where the task does.
	// Excluded has paths, as the task sees them, that are saved in another way.
	Excluded []string

	// baseline has the entries from before the first command. A change time alone proves no write: a machine that shares an
	// image's files by hard links changes it too.
	baseline map[string]stamp
	oversizedFolders  sync.Map // The folders with too many files.
	maxFiles int      // Default: maxPrivateFiles.
}

// AddPrivate makes the output's snapshots include what commands write into these areas. Call it before the first restore or command.
func (f *Folder) AddPrivate(areas ...*Area) {
	f.lock.Lock()
	defer f.lock.Unlock()
	for _, area := range areas {
		f.private = append(f.private, &Folder{work: area.Dir, area: area, Spare: f.Spare})
	}
}

func (f *Folder) withPrivateFolders() []*Folder {
	f.lock.Lock()
	defer f.lock.Unlock()
	return append([]*Folder{f}, f.private...)
}

func (a *Area) skips(folder string) bool {
	_, isCrowded := a.oversizedFolders.Load(folder)
	return isCrowded || belongsToAgent(folder) || slices.Contains(a.Excluded, path.Join(a.Place, folder)) || IsCache(a.Dir, folder)
}

func belongsToAgent(name string) bool { return strings.HasPrefix(name, ".dekuper") }

// holds reports whether a changed entry is worth saving. Sockets, links that lead outside, and empty files at the top, which are
// locks and flags, have no content and describe only this machine.
func (a *Area) holds(name string, info fs.FileInfo, target string) bool {
	_, isCrowded := a.oversizedFolders.Load(topVisibleFolder(name))
	switch {
	case isCrowded || belongsToAgent(name) || a.baseline[name] == stampOf(info):
		return false
	case info.Mode().Type() == fs.ModeSymlink:
		return staysInside(name, target)
	}
	return info.Mode().IsRegular() && (info.Size() > 0 || strings.Contains(name, "/"))
}

// groupOf returns a file's topmost folder that is not hidden, such as `data` or `.cache/tool`.
func topVisibleFolder(name string) string {
	folders := strings.Split(path.Dir(name), "/")
	visible := slices.IndexFunc(folders, func(folder string) bool { return !strings.HasPrefix(folder, ".") })
	return path.Join(folders[:cmp.Or(visible+1, len(folders))]...)
}

// dropCrowded leaves the group with the most files out of all later listings. Half of a dataset would pass for all of it.
func (a *Area) excludeLargestFolder(listed *listing) {
	counts := map[string]int{}
	for entry := range listed.locations() {
		counts[topVisibleFolder(entry.path)]++
	}
	a.oversizedFolders.Store(slices.MaxFunc(slices.Collect(maps.Keys(counts)), func(one, other string) int { return counts[one] - counts[other] }), true)
}

// beginPrivate lays the restored files over those of the setup. If isFirst, only changes from `since` on are saved.
func (f *Folder) preparePrivateFolder(since time.Time, isFirst bool) error {
	f.lock.Lock()
	defer f.lock.Unlock()
	root, err := os.OpenRoot(f.work)
	if err != nil {
		return err
	}
	defer root.Close()
	if f.written = nil; isFirst {
		f.filled = since
	}
	if f.area.baseline == nil {
		f.area.baseline = f.area.scanBaseline(root)
	}
	// Moving a folder would leave the change times of its files as they are.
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
		if err != nil || name != "." && entry.IsDir() && a.skips(name) {
			return fs.SkipDir
		}
		if info, err := entry.Info(); err == nil {
			entries[name] = stampOf(info)
		}
		return nil
	})
	return entries
}

// nextPrivateRun makes leftovers of what commands have written so far.
func (f *Folder) resetPrivateForNextRun() {
	f.lock.Lock()
	defer f.lock.Unlock()
	if f.leftovers == nil && !f.filled.IsZero() {
		f.leftovers = &leftovers{since: f.filled}
	}
	f.parts, f.filled = nil, time.Time{}
}

// removeNewerPrivate removes the files that commands have added since a snapshot, and the folders that they leave empty.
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
			if isWanted || wasThere || skipped[path.Join(f.area.Place, name)] || listed.sources[len(listed.sources)-1].root.Remove(name) != nil {
				break
			}
		}
	}
	return nil
}

// CommandBegins notes that the task's setup has ended in this pod. RollBack never removes what that has written.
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

// BeganAt returns when this run's first command began in this pod, or nil.
func (f *Folder) CommandStartedAt() *time.Time { return f.commandBegan.Load() }
