package sealed

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"syscall"

	"dekuper.io/agent/internal/activity"
)

// storageHeadroomBytes is the disk space that is always available for other workers' checkpoint files. See
// STORAGE_HEADROOM_MIB in oracle/src/cluster/objects/resources.ts.
const storageHeadroomBytes = 8 << 30

// Share selects what this worker restores from a distributed checkpoint, which has one snapshot per worker.
type Share struct {
	// IsOwn says for each snapshot whether it belongs to this worker. A nil slice means that all of them do.
	IsOwn []bool
	// OwnShards skips the other workers' shards. Files count as shards if several workers saved them under
	// paths that match apart from numbers, such as rank0.pt and rank1.pt.
	OwnShards bool
}

// borrowedFiles holds the checkpoint files that were restored from other workers. They do not count towards
// this worker's storage, and snapshots exclude them until this worker changes them.
type borrowedFiles map[string]stamp

func borrowedFilesOf(restored *union) *borrowedFiles {
	borrowed := borrowedFiles{}
	for name, file := range restored.files {
		if !file.isBorrowed {
			continue
		}
		if info, err := os.Lstat(restored.dir + "/" + name); err == nil {
			borrowed[name] = stampOf(info)
		}
	}
	return &borrowed
}

// ownFolders returns the attributes of the folders in this worker's snapshot. A folder that several workers
// have gets the newest of their dates, which must not make an unchanged checkpoint look like a new one.
func (s Share) ownFolders(trees []*tree) map[string]*attributes {
	own := slices.Index(s.IsOwn, true)
	if len(trees) < 2 || len(s.IsOwn) != len(trees) || own < 0 || slices.Contains(s.IsOwn[own+1:], true) {
		return nil
	}
	folders := map[string]*attributes{}
	for _, folder := range trees[own].Folders {
		folders[folder.Path] = new(folder.attributes())
	}
	return folders
}

// selectShards marks the other workers' files as borrowed (see borrowedFiles). It removes their shards from
// the trees if OwnShards is set, or if noRoomFor, which is asked about the remaining files, is not 0.
func (s Share) selectShards(trees []*tree, noRoomFor func() int64) (report Restored) {
	if len(s.IsOwn) != len(trees) {
		return report
	}
	workersPerSeries := map[string]int{}
	// isOwn has every path of the checkpoint, and says whether this worker has saved a version of it.
	isOwn := map[string]bool{}
	for i, index := range trees {
		series := map[string]bool{}
		for _, file := range index.Files {
			series[activity.SeriesOf(file.Path)] = true
			file.isBorrowed = !s.IsOwn[i]
			isOwn[file.Path] = isOwn[file.Path] || s.IsOwn[i]
		}
		for name := range series {
			workersPerSeries[name]++
		}
	}
	omitted := map[string]bool{}
	omitShards := func(isNeeded func(name string) bool) {
		for _, index := range trees {
			index.Files = slices.DeleteFunc(index.Files, func(file *treeFile) bool {
				isOmitted := file.isBorrowed && workersPerSeries[activity.SeriesOf(file.Path)] > 1 && !isNeeded(file.Path)
				if isOmitted && !isOwn[file.Path] {
					omitted[file.Path] = true
				}
				return isOmitted
			})
		}
	}
	if s.OwnShards {
		omitShards(func(name string) bool {
			if isOwn[name] || !isReadByAllRanks(name, isOwn) {
				return false
			}
			report.KeptWhole = path.Join(path.Dir(name), "*.distcp")
			return true
		})
	}
	if !s.OwnShards || report.KeptWhole != "" {
		if report.NoRoomFor = noRoomFor(); report.NoRoomFor > 0 {
			report.KeptWhole = ""
			omitShards(func(string) bool { return false })
		}
	}
	report.Omitted = slices.Sorted(maps.Keys(omitted))
	return report
}

// dekuperTorchFolder matches the saves of dekuper.torch, in which each rank reads only the file that it wrote.
var dekuperTorchFolder = regexp.MustCompile(`(^|/)dekuper-\d+/`)

// isReadByAllRanks reports whether a file belongs to a save of torch.distributed.checkpoint, which writes
// each replicated value into the file of just one rank. The keys of paths are all files of the checkpoint.
func isReadByAllRanks(name string, paths map[string]bool) bool {
	_, hasMetadata := paths[path.Join(path.Dir(name), ".metadata")]
	return hasMetadata && path.Ext(name) == ".distcp" && !dekuperTorchFolder.MatchString(name)
}

// bytesWithoutRoom returns by how much the borrowed files would make dir grow, or 0 if they fit on its disk.
func bytesWithoutRoom(trees []*tree, dir string) (growth int64) {
	// A path that several workers have saved takes space only once.
	sizes, isOwn := map[string]int64{}, map[string]bool{}
	for _, index := range trees {
		for _, file := range index.Files {
			sizes[file.Path] = max(sizes[file.Path], file.Size)
			isOwn[file.Path] = isOwn[file.Path] || !file.isBorrowed
		}
	}
	for name, size := range sizes {
		if !isOwn[name] {
			growth += size
		}
	}
	if growth <= storageHeadroomBytes {
		return 0
	}
	// Before it writes, the restore deletes each other file, unless that is one of the borrowed ones.
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() && !isOwn[name] {
			if info, err := entry.Info(); err == nil {
				growth -= info.Size()
			}
		}
		return nil
	})
	if growth <= max(storageHeadroomBytes, usableDiskBytes(dir)) {
		return 0
	}
	return growth
}

// usableDiskBytes returns how much can be written to dir while leaving 15% of the disk free. With less free
// space, a kubelet with default settings may evict pods. This is a variable so that tests can replace it.
var usableDiskBytes = func(dir string) int64 {
	var disk syscall.Statfs_t
	if syscall.Statfs(dir, &disk) != nil {
		return 0
	}
	return (int64(disk.Bavail) - int64(disk.Blocks)*15/100) * disk.Bsize
}

// BorrowedBytes returns the disk space used by unchanged checkpoint files that were restored from other
// workers.
func (r *Restorer) BorrowedBytes() (bytes int64) {
	if borrowed := r.borrowed.Load(); borrowed != nil {
		for name, version := range *borrowed {
			if info, err := os.Lstat(r.folder.dir + "/" + name); err == nil && stampOf(info) == version {
				bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
			}
		}
	}
	return bytes
}

// dropBorrowed removes the other workers' files from a listing, and the folders that hold nothing else.
func (r *Restorer) dropBorrowed(l *listing) {
	borrowed := r.borrowed.Load()
	if borrowed == nil || len(*borrowed) == 0 {
		return
	}
	l.Files = slices.DeleteFunc(l.Files, func(file *treeFile) bool {
		return (*borrowed)[file.Path] == file.listed
	})
	own := l.parentFolders()
	l.Folders = slices.DeleteFunc(l.Folders, func(folder treeFolder) bool {
		loc := location{folder.Path, folder.Work}
		return l.filled[loc] && !own[loc]
	})
}
