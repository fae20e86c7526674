package sealed

import (
	"os"
	"slices"
	"syscall"

	"dekuper.io/agent/internal/activity"
)

// Other workers' files of this size always fit: see STORAGE_HEADROOM_MIB in oracle/src/cluster/objects/resources.ts.
const alwaysFits = 8 << 30

// Share says which files of a checkpoint's trees a worker answers for, and whether it needs the others' shards.
type Share struct {
	// IsOwn has an entry for each tree. nil: all are its own.
	IsOwn []bool
	// OwnShards leaves out the other workers' files of a series that several workers have.
	OwnShards bool

	isDecided bool // The room was measured before.
}

// borrowedFile is another worker's file. It takes none of this worker's storage, and is in no snapshot until it changes here.
type borrowedFile struct{ size, mtime int64 }

func (b borrowedFile) matches(info os.FileInfo) bool {
	return info.Mode().IsRegular() && info.Size() == b.size && info.ModTime().UnixMilli() == b.mtime
}

// divide marks the files of the other workers' trees. It removes their shards if they are not wanted, or if the machine's disk has no
// room for them, and then returns their bytes.
func (s Share) divide(trees []*tree, dir string) (noRoomFor int64) {
	if len(s.IsOwn) != len(trees) {
		return 0
	}
	holders, lacking := map[string]int{}, int64(0)
	for at, index := range trees {
		series := map[string]bool{}
		for _, file := range index.Files {
			series[activity.SeriesOf(file.Path)], file.isBorrowed = true, !s.IsOwn[at]
			if info, err := os.Lstat(dir + "/" + file.Path); file.isBorrowed && (err != nil || info.Size() != file.Size) {
				lacking += file.Size
			}
		}
		for name := range series {
			holders[name]++
		}
	}
	if !s.OwnShards && (s.isDecided || lacking <= alwaysFits || lacking <= roomIn(dir)) {
		return 0
	}
	for _, index := range trees {
		index.Files = slices.DeleteFunc(index.Files, func(file *treeFile) bool { return file.isBorrowed && holders[activity.SeriesOf(file.Path)] > 1 })
	}
	if s.OwnShards {
		return 0
	}
	return lacking
}

// roomIn returns how much a folder's disk takes before the kubelet evicts pods, which it does by default below 15 % at the earliest.
var roomIn = func(dir string) int64 {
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
		other, isOthers := (*borrowed)[file.Path]
		return isOthers && other == borrowedFile{file.Size, file.MTime}
	})
	own := l.parents()
	l.Folders = slices.DeleteFunc(l.Folders, func(folder treeFolder) bool {
		at := location{folder.Path, folder.Work}
		return l.filled[at] && !own[at]
	})
}
