package sealed

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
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

	// baseline records the image's hard-linked files, by their baselineVersion. If a runtime shares them
	// between containers, their ctime advances without any change.
	baseline map[string]uint64
	crowding crowding
	// maxFiles overrides maxPrivateFiles unless it is zero.
	maxFiles int
}

// AddPrivate makes the output's snapshots include what commands write into these areas. Call it before the
// first restore or command.
func (f *Folder) AddPrivate(areas ...*Area) {
	f.lock.Lock()
	defer f.lock.Unlock()
	for _, area := range areas {
		area.baseline = area.scanBaseline()
		f.private = append(f.private, assemble(&Folder{work: area.Dir, area: area, Spare: f.Spare, provenance: f.provenance}))
	}
}

// withScratch returns f, followed by the home and temporary folders that are saved with it.
func (f *Folder) withScratch() []*Folder {
	f.lock.RLock()
	defer f.lock.RUnlock()
	return append([]*Folder{f}, f.private...)
}

// skips reports whether snapshots exclude a subfolder of the area.
func (a *Area) skips(folder string) bool {
	return a.crowding.excludesFolder(folder) || belongsToAgent(folder) || slices.Contains(a.Excluded, path.Join(a.Place, folder)) ||
		IsCache(a.Dir, folder)
}

func belongsToAgent(name string) bool { return strings.HasPrefix(name, ".dekuper") }

// cacheVolumes is where paths.Root.Caches lies in a pod.
const cacheVolumes = "/dekuper/cache"

// holds reports whether a changed entry belongs in a snapshot. Sockets are too common here to be reported as
// skipped, and the agent links the caches itself for each run that has them.
func (a *Area) holds(name string, info fs.FileInfo, target string) bool {
	isCrowded := a.crowding.excludesEntry(name)
	isFromImage := a.baseline[name] == baselineVersion(info)
	isCacheLink := strings.HasSuffix(path.Dir(target), cacheVolumes)
	return !isCrowded && !belongsToAgent(name) && !isFromImage && !isCacheLink && info.Mode().Type() != fs.ModeSocket
}

func baselineVersion(info fs.FileInfo) uint64 {
	return hashOf(stampOf(info).withoutCtime(), info.Mode())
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

// isInSkippedFolder reports whether an entry lies in a folder that a snapshot has left out.
func (a *Area) isInSkippedFolder(name string, skipped skippedPaths) bool {
	for folder, top := path.Dir(name), topVisibleFolder(name); ; folder = path.Dir(folder) {
		if isSkipped := skipped.has(path.Join(a.Place, folder)); isSkipped || folder == top {
			return isSkipped
		}
	}
}

// touchStaged is called before the restored files are moved into the home or temporary folder.
func touchStaged(root *os.Root) {
	// Snapshots detect changes by ctime, and moving a folder does not update the ctime of its files. This
	// no-op chown does, so the next snapshot includes every restored file.
	_ = fs.WalkDir(anyNames{root}, staging, func(name string, _ fs.DirEntry, _ error) error {
		_ = root.Lchown(name, -1, -1)
		return nil
	})
}

func (a *Area) scanBaseline() map[string]uint64 {
	entries, visited := map[string]uint64{}, 0
	_ = fs.WalkDir(os.DirFS(a.Dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if visited++; visited > maxBaselineEntries {
			return fs.SkipAll
		}
		if err != nil || (name != "." && entry.IsDir() && a.skips(name)) {
			return fs.SkipDir
		}
		if info, err := entry.Info(); err == nil && hasSeveralNames(info) {
			entries[name] = baselineVersion(info)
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
		f.leftovers = &leftovers{since: f.filled, firstStart: f.start}
	}
	f.saved.chunks, f.filled = nil, time.Time{}
	f.Restorer.state.dropPending()
}

// removeNewerPrivate deletes the files that commands have added to the home or temporary folder since the
// snapshot described by desired. It also deletes any folders that become empty.
func (r *Restorer) removeNewerPrivate(desired *union, skipped skippedPaths) error {
	r.folder.lock.Lock()
	defer r.folder.lock.Unlock()
	r.folder.Capturer.thaw()
	listed, err := r.folder.Capturer.list(Wish{Ended: true})
	if err != nil {
		return err
	}
	defer listed.close()
	for _, entry := range slices.AppendSeq(listed.specials, listed.locations()) {
		root := listed.sources[len(listed.sources)-1].root
		// Nothing could bring back the files of a renamed folder, or of one that the snapshot has left out.
		if info, err := root.Lstat(entry.path); err != nil || !changedAt(info).After(r.folder.filled) ||
			r.folder.area.isInSkippedFolder(entry.path, skipped) {
			continue
		}
		for name := entry.path; name != "."; name = path.Dir(name) {
			_, isWanted := desired.places[name]
			if isWanted || r.folder.start.has(name) || skipped.has(path.Join(r.folder.area.Place, name)) || root.Remove(name) != nil {
				break
			}
		}
	}
	return nil
}
