package sealed

import (
	"io/fs"
	"syscall"
)

// fileID identifies a file. All hard links to the file share one fileID.
type fileID struct{ device, inode uint64 }

// stamp identifies a version of a file. It includes ctime, because a program can set the modification time
// to any value, as `cp -p` and tar do.
type stamp struct {
	fileID
	// The size is in bytes. The modification time and ctime are in Unix nanoseconds.
	size, modified, changed int64
}

func stampOf(info fs.FileInfo) stamp {
	stat := info.Sys().(*syscall.Stat_t)
	return stamp{fileID{stat.Dev, stat.Ino}, info.Size(), info.ModTime().UnixNano(), stat.Ctim.Nano()}
}

// withoutCtime returns the part of the stamp that a rename or a new hard link leaves unchanged.
func (s stamp) withoutCtime() stamp {
	s.changed = 0
	return s
}
