package sealed

import (
	"os"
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

	// isSpaceChecked is true if an earlier call for the same restore has already checked the free disk space.
	isSpaceChecked bool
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

// selectShards marks the other workers' files as borrowed (see borrowedFiles). It leaves their shards out of
// the restore if OwnShards is set or the disk is too full. In the second case it returns the bytes that would
// have been needed, and otherwise 0.
func (s Share) selectShards(trees []*tree, dir string) (omittedBytes int64) {
	if len(s.IsOwn) != len(trees) {
		return 0
	}
	workersPerSeries := map[string]int{}
	neededBytes := int64(0)
	for i, index := range trees {
		series := map[string]bool{}
		for _, file := range index.Files {
			series[activity.SeriesOf(file.Path)] = true
			file.isBorrowed = !s.IsOwn[i]
			if info, err := os.Lstat(dir + "/" + file.Path); file.isBorrowed &&
				(err != nil || info.Size() != file.Size) {
				neededBytes += file.Size
			}
		}
		for name := range series {
			workersPerSeries[name]++
		}
	}
	if !s.OwnShards &&
		(s.isSpaceChecked || neededBytes <= storageHeadroomBytes || neededBytes <= usableDiskBytes(dir)) {
		return 0
	}
	for _, index := range trees {
		index.Files = slices.DeleteFunc(index.Files, func(file *treeFile) bool {
			return file.isBorrowed && workersPerSeries[activity.SeriesOf(file.Path)] > 1
		})
	}
	if s.OwnShards {
		return 0
	}
	return neededBytes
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
func (f *Folder) BorrowedBytes() (bytes int64) {
	if borrowed := f.borrowed.Load(); borrowed != nil {
		for name, version := range *borrowed {
			if info, err := os.Lstat(f.dir + "/" + name); err == nil && stampOf(info) == version {
				bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
			}
		}
	}
	return bytes
}

// dropBorrowed removes the other workers' files from a listing, and the folders that hold nothing else.
func (f *Folder) dropBorrowed(l *listing) {
	borrowed := f.borrowed.Load()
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
