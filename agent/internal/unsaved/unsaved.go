// Package unsaved finds files that a command has written outside the folders that snapshots include, so that
// the result can have them, or at least name them.
package unsaved

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/userland/stats"
)

const (
	// MinReportedBytes is the total size at which unsaved files are reported even where programs keep their own
	// state: in the system's folders and in hidden ones. Elsewhere, every byte may be a result.
	MinReportedBytes = 1 << 20
	// TimeLimit bounds one search, because a command may unpack a whole dataset. The search after the command's end
	// then skips only the folders that it would merely name, and a result is incomplete if FinalTimeLimit cuts it off.
	TimeLimit      = 20 * time.Second
	FinalTimeLimit = 2 * time.Minute

	// While a commit may wait, a search enters only the folders that are changed or known after this time.
	snapshotTimeLimit = 200 * time.Millisecond

	minReportedCacheBytes = 64 << 20
	// maxOmitted limits the findings that are only named.
	maxOmitted = 20
	// installedEnvironment must match ENVIRONMENT_DIR of packages/python/installer/environment.py.
	installedEnvironment = ".dekuper-install/env"
	// readOnlyMount is the flag ST_RDONLY of statfs(2).
	readOnlyMount = 1
)

// systemFolders hold programs, their state and their temporary files, by the Filesystem Hierarchy Standard. The rest
// of /usr and /var is not among them, because images keep their own code in such places as /usr/src/app.
var systemFolders = regexp.MustCompile(`^(boot|dev|run|usr/src/linux-[^/]*|var/(cache|lib|lock|log|run|spool|tmp)|` +
	`(usr/(local/)?)?(s?bin|etc|lib(32|64|x32|exec)?)|usr/(local/)?(games|include|man|share|cuda(-[0-9.]+)?|[^/]*-linux-gnu))$`)

// transientExtensions mark the files with which programs coordinate, or that they can make again.
var transientExtensions = []string{".lock", ".pid", ".pyc", ".tmp"}

// Search holds the parameters of a search for unsaved files.
type Search struct {
	// Since is when the command started. Older files are ignored.
	Since time.Time
	// Private lists the home and temporary folders, which snapshots include except for their caches.
	Private  []string
	HasEnded bool
	// InVolumes includes the named volumes, of which this worker has only a copy.
	InVolumes bool
	// IsForSnapshot asks only for the files that a snapshot of the running command includes.
	IsForSnapshot bool
	// Known lists folders in which earlier searches have found files.
	Known []string
}

// Finding is an unsaved file, or the deepest folder that contains a group of them, with their total size.
type Finding struct {
	Path string
	// Bytes is the total size of the unsaved files at Path.
	Bytes int64
	// Files has their paths, unless Omitted says why a result does not get them. In a volume, it has those that are work.
	Files   []string
	Omitted string

	minBytes int64
}

// Size returns Bytes as a log shows it.
func (f Finding) Size() string {
	switch {
	case f.Bytes < 1<<10:
		return fmt.Sprintf("%d B", f.Bytes)
	case f.Bytes < 1<<20:
		return fmt.Sprintf("%.1f KiB", float64(f.Bytes)/(1<<10))
	}
	return fmt.Sprintf("%.1f MiB", float64(f.Bytes)/(1<<20))
}

// finder holds the state of one search for unsaved files.
type finder struct {
	Search
	root     paths.Root
	startDir string
	skipped  []string
	deadline time.Time
	// namingDeadline ends the search of the folders whose files would only be named.
	namingDeadline time.Time
	image          image
	// packagedFiles has the answers of filesListedIn.
	packagedFiles map[string]map[string]bool
	// unchangedDeadline ends the search of the folders that are neither changed nor in isKnown.
	unchangedDeadline time.Time
	isKnown           map[string]bool
	// unsearched is the first path for which there was no time.
	unsearched      string
	findingsByGroup map[string]*Finding
	// isQuick skips the folders in which only large files are reported.
	isQuick bool
	// omitted is Finding.Omitted for the folder that is being searched.
	omitted   string
	fileCount int
}

// Find returns the unsaved files, largest first. It must run in the task's container.
//
// written is how many bytes the command wrote, as measured by WrittenBytes. If the command has ended and
// wrote less than MinReportedBytes, the search skips the system's folders and the caches, which are most of an image.
func Find(root paths.Root, search Search, written int64) []Finding {
	f := finder{Search: search, root: root, deadline: time.Now().Add(TimeLimit), namingDeadline: time.Now().Add(TimeLimit)}
	if search.HasEnded {
		f.deadline = time.Now().Add(FinalTimeLimit)
	}
	f.image = imageAt(string(root))
	f.skipped = append(root.Mounts(), root.Input(), root.Output(), root.Checkpoint())
	for _, name := range []string{"proc", "sys", "dekuper", "etc/hosts"} {
		f.skipped = append(f.skipped, filepath.Join(string(root), name))
	}
	// Skip /dev while the command runs, because data loaders pass their batches through /dev/shm.
	if !search.HasEnded {
		f.skipped = append(f.skipped, filepath.Join(string(root), "dev"))
	}
	f.startDir, _ = syscall.Getwd()
	isSaved := func(folder string) bool { return isWithin(f.startDir, folder) || isWithin(folder, f.startDir) }
	if slices.ContainsFunc(slices.Concat(root.Saved(), search.Private), isSaved) {
		f.startDir = ""
	}
	// A count of zero means that the kernel keeps no I/O statistics, so anything may have been written.
	f.isQuick, f.unchangedDeadline = search.HasEnded && written < MinReportedBytes && written != 0, f.deadline
	if search.IsForSnapshot {
		f.isQuick, f.unchangedDeadline = true, time.Now().Add(snapshotTimeLimit)
	}
	return f.find()
}

func (f *finder) find() (findings []Finding) {
	root := f.root
	f.findingsByGroup, f.isKnown, f.packagedFiles = map[string]*Finding{}, map[string]bool{}, map[string]map[string]bool{}
	for _, folder := range f.Known {
		for ; !f.isKnown[folder]; folder = filepath.Dir(folder) {
			f.isKnown[folder] = true
		}
	}
	if f.startDir != "" {
		f.walk(f.startDir, f.startDir, 1)
		f.skipped = append(f.skipped, f.startDir)
	}
	// Of the installer's own folder, only the project's packages are searched, and nothing is merely named.
	f.walkOmitted(filepath.Join(root.Temporary(), installedEnvironment), math.MaxInt64, sealed.StrayIsNoResult)
	f.walk(string(root), string(root), 1)
	if f.InVolumes {
		for _, mount := range root.Mounts() {
			f.walkOmitted(mount, 1, sealed.StrayIsInVolume)
		}
	}
	if f.HasEnded && f.unsearched != "" {
		findings = append(findings, Finding{Path: f.unsearched, Omitted: sealed.StrayIsUnsearched})
	}
	f.deadline = f.namingDeadline
	f.walkSaved(root.Input(), root.Input()) // Last, because a dataset may use up the time.
	for _, group := range slices.Sorted(maps.Keys(f.findingsByGroup)) {
		if finding := f.findingsByGroup[group]; finding.Bytes >= finding.minBytes {
			findings = append(findings, *finding)
		}
	}
	slices.SortStableFunc(findings, func(one, other Finding) int { return cmp.Compare(other.Bytes, one.Bytes) })
	named := 0
	return slices.DeleteFunc(findings, func(finding Finding) bool {
		if finding.Omitted != sealed.StrayIsNoResult {
			return false
		}
		named++
		return named > maxOmitted
	})
}

// walk adds up the new files below folder in the Finding whose key is group. That Finding is reported only if
// its total reaches minBytes. Each top-level folder and each cache gets a separate Finding.
func (f *finder) walk(folder, group string, minBytes int64) {
	isLate := f.omitted == sealed.StrayIsNoResult && time.Now().After(f.namingDeadline) && !f.isAmongPrograms(folder)
	if f.isQuick && minBytes > 1 || isLate {
		return
	}
	for path, entry := range f.searchableEntries(folder) {
		if finding := f.findingsByGroup[group]; (f.IsForSnapshot || time.Now().After(f.namingDeadline)) && finding != nil && finding.Omitted == sealed.StrayIsCrowded {
			return
		}
		isHidden := strings.HasPrefix(entry.Name(), ".")
		switch {
		case !entry.IsDir() && minBytes == 1 && (isHidden || slices.Contains(transientExtensions, filepath.Ext(path))):
			f.addIfNew(path, entry, path, MinReportedBytes)
		case !entry.IsDir() && folder == string(f.root):
			f.addIfNew(path, entry, path, minBytes)
		case !entry.IsDir():
			f.addIfNew(path, entry, group, minBytes)
		case slices.Contains(f.Private, path):
			f.walkSaved(path, path)
		case minBytes < minReportedCacheBytes && sealed.IsCacheAnywhere(path):
			f.walkOmitted(path, minReportedCacheBytes, sealed.StrayIsNoResult)
		case minBytes == 1 && (f.isSystemFolder(path) || entry.Name() == ".git"):
			f.walkOmitted(path, MinReportedBytes, sealed.StrayIsNoResult)
		case minBytes == 1 && isHidden && entry.Name() != ".cache":
			f.walk(path, path, MinReportedBytes)
		case folder == string(f.root):
			f.walk(path, path, minBytes)
		default:
			f.walk(path, group, minBytes)
		}
	}
}

// walkOmitted is walk for a folder whose files a result only names.
func (f *finder) walkOmitted(folder string, minBytes int64, reason string) {
	before := f.omitted
	f.omitted = cmp.Or(before, reason)
	f.walk(folder, folder, minBytes)
	f.omitted = before
}

func (f *finder) isSystemFolder(path string) bool {
	name, _ := filepath.Rel(string(f.root), path)
	return systemFolders.MatchString(name)
}

// walkSaved looks for subfolders that snapshots exclude, such as caches, inside a folder that is otherwise
// saved. top is the working, home or temporary folder in which the walk began.
func (f *finder) walkSaved(top, folder string) {
	isWork := top == f.root.Input()
	if !isWork && (f.isQuick || time.Now().After(f.namingDeadline)) {
		return
	}
	for path, entry := range f.searchableEntries(folder) {
		switch {
		case !entry.IsDir():
		case slices.Contains(f.Private, path):
			f.walkSaved(path, path)
		case isWork && !sealed.IsToolFolder(entry.Name()):
			f.walkSaved(top, path)
		case sealed.IsCache(top, path[len(top)+1:]):
			f.walkOmitted(path, minReportedCacheBytes, sealed.StrayIsNoResult)
		case isWork && entry.Name() == ".cache": // Scripts save there too.
			f.walk(path, path, 1)
		case isWork:
			f.walkOmitted(path, MinReportedBytes, sealed.StrayIsNoResult)
		default:
			f.walkSaved(top, path)
		}
	}
}

// searchableEntries returns a folder's entries with their full paths. It returns none for a read-only mount, and
// stops at the deadlines. Files and changed folders come first, so that a dataset in the image cannot use up the time.
func (f *finder) searchableEntries(folder string) iter.Seq2[string, os.DirEntry] {
	var mount syscall.Statfs_t
	var all []os.DirEntry
	if syscall.Statfs(folder, &mount) == nil && mount.Flags&readOnlyMount == 0 {
		all, _ = os.ReadDir(folder)
	}
	var changed, unchanged []os.DirEntry
	for _, entry := range all {
		if entry.IsDir() && f.image.isUntouched(filepath.Join(folder, entry.Name()), entry) {
			continue
		} else if entry.IsDir() && !f.isKnown[filepath.Join(folder, entry.Name())] && !f.isChanged(entry) {
			unchanged = append(unchanged, entry)
		} else {
			changed = append(changed, entry)
		}
	}
	return func(yield func(string, os.DirEntry) bool) {
		for at, entry := range append(changed, unchanged...) {
			name, path := entry.Name(), filepath.Join(folder, entry.Name())
			isSkipped := name == "__pycache__" || strings.HasPrefix(name, ".dekuper") || slices.Contains(f.skipped, path)
			if isSkipped {
				continue
			}
			if now := time.Now(); now.After(f.deadline) || at >= len(changed) && now.After(f.unchangedDeadline) {
				f.unsearched = cmp.Or(f.unsearched, path)
				return
			}
			if !yield(path, entry) {
				return
			}
		}
	}
}

func (f *finder) isChanged(entry os.DirEntry) bool {
	info, err := entry.Info()
	return err == nil && info.ModTime().After(f.Since)
}

// addIfNew adds a file to its group's finding if the command created or rewrote it.
func (f *finder) addIfNew(path string, entry os.DirEntry, group string, minBytes int64) {
	info, err := entry.Info()
	if err != nil || !info.Mode().IsRegular() {
		return
	}
	stat := info.Sys().(*syscall.Stat_t)
	isRewritten := info.ModTime().After(f.Since) && stat.Mtim == stat.Ctim
	if !isRewritten && !stats.IsCreatedSince(path, stat, f.Since) {
		return
	}
	if f.omitted != sealed.StrayIsNoResult || !f.addIfUnpackaged(path, info) {
		f.add(path, info.Size(), group, &Finding{Path: path, Omitted: f.omitted, minBytes: minBytes})
	}
}

// add adds a file to a group's finding, which is first if the group has none yet.
func (f *finder) add(path string, bytes int64, group string, first *Finding) {
	finding := cmp.Or(f.findingsByGroup[group], first)
	f.findingsByGroup[group] = finding
	finding.Bytes += bytes
	if finding.Omitted == sealed.StrayIsInVolume && first.minBytes == 1 {
		if len(finding.Files) < sealed.MaxStrayFiles && !byproducts.MatchString(path[len(group):]) {
			finding.Files = append(finding.Files, path)
		}
	} else if finding.Omitted == "" {
		finding.Files = append(finding.Files, path)
		// Part of a folder would be mistaken for all of it.
		if f.fileCount++; f.fileCount > sealed.MaxStrayFiles {
			f.fileCount -= len(finding.Files)
			finding.Files, finding.Omitted = nil, sealed.StrayIsCrowded
		}
	}
	for !isWithin(path, finding.Path) {
		finding.Path = filepath.Dir(finding.Path)
	}
}

func isWithin(path, folder string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(folder, "/")+"/")
}

// WrittenBytes returns how much the container's processes have written, by system calls or through mmap.
// Processes that have exited are included, because the kernel adds their counters to their parent's.
func WrittenBytes() (bytes int64) {
	counters := []string{"/proc/self/io"}
	if os.Getpid() == 1 {
		counters, _ = filepath.Glob("/proc/[0-9]*/io")
	}
	for _, file := range counters {
		text, _ := os.ReadFile(file)
		for line := range strings.Lines(string(text)) {
			var name string
			var value int64
			if _, err := fmt.Sscan(line, &name, &value); err == nil && (name == "wchar:" || name == "write_bytes:") {
				bytes += value
			}
		}
	}
	return bytes
}
