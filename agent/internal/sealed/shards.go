package sealed

import (
	"os"
	"slices"
	"syscall"

	"dekuper.io/agent/internal/activity"
)

// Other workers' files of this size always fit: see STORAGE_HEADROOM_MIB in oracle/src/cluster/objects/resources.ts.
const storageHeadroomBytes = 8 << 30

// Share says which files of a checkpoint's trees a worker answers for, and whether it needs the others' shards.
type Share struct {
	// IsOwn has an entry for each tree. nil: all are its own.
	IsOwn []bool
	// OwnShards leaves out the other workers' files of a series that several workers have.
	OwnShards bool

	isSpaceChecked bool // The room was measured before.
}

// borrowedFile is another worker's file. It takes none of this worker's storage, and is in no snapshot until it changes here.
type borrowedFile struct{ size, mtime int64 }

func (b borrowedFile) matches(info os.FileInfo) bool {
	return info.Mode().IsRegular() && info.Size() == b.size && info.ModTime().UnixMilli() == b.mtime
}

// divide marks the files of the other workers' trees. It removes their shards if they are not wanted, or if the machine's disk has no
// room for them, and then returns their bytes.
func (s Share) selectShards(trees []*tree, dir string) (omittedBytes int64) {
	if len(s.IsOwn) != len(trees) {
		return 0
	}
	workersPerSeries, neededBytes := map[string]int{}, int64(0)
	for i, index := range trees {
		series := map[string]bool{}
		for _, file := range index.Files {
			series[activity.SeriesOf(file.Path)], file.isBorrowed = true, !s.IsOwn[i]
			if info, err := os.Lstat(dir + "/" + file.Path); file.isBorrowed && (err != nil || info.Size() != file.Size) {
				neededBytes += file.Size
			}
		}
		for name := range series {
			workersPerSeries[name]++
		}
	}
	if !s.OwnShards && (s.isSpaceChecked || neededBytes <= storageHeadroomBytes || neededBytes <= usableDiskBytes(dir)) {
		return 0
	}
	for _, index := range trees {
		index.Files = slices.DeleteFunc(index.Files, func(file *treeFile) bool { return file.isBorrowed && workersPerSeries[activity.SeriesOf(file.Path)] > 1 })
	}
	if s.OwnShards {
		return 0
	}
	return neededBytes
}

// roomIn returns how much a folder's disk takes before the kubelet evicts pods, which it does by default below 15 % at the earliest.
var usableDiskBytes = func(dir string) int64 {
	var disk syscall.Statfs_t
	if syscall.Statfs(dir, &disk) != nil {
		return 0
	}
	return (int64(disk.Bavail) - int64(disk.Blocks)*15/100) * disk.Bsize
}

// BorrowedBytes returns how much of the disk the other workers' files take now.
func (f *Folder) BorrowedBytes() (bytes int64) {
	if borrowed := f.borrowed.Load(); borrowed != nil {
		for name, file := range *borrowed {
			if info, err := os.Lstat(f.dir + "/" + name); err == nil && file.matches(info) {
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
		other, isBorrowed := (*borrowed)[file.Path]
		return isBorrowed && other == borrowedFile{file.Size, file.MTime}
	})
	own := l.parentFolders()
	l.Folders = slices.DeleteFunc(l.Folders, func(folder treeFolder) bool {
		loc := location{folder.Path, folder.Work}
		return l.filled[loc] && !own[loc]
	})
}
