package sealed

import (
	"bytes"
	"encoding/binary"
	"io/fs"
	"path"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// On XFS, renameat2 with RENAME_EXCHANGE leaves the ctimes of both entries as they are. There, the start layout
// also records which inode each name had.

func hidesExchanges(dir string) bool {
	var disk unix.Statfs_t
	return unix.Statfs(dir, &disk) == nil && disk.Type == unix.XFS_SUPER_MAGIC
}

// readInodes returns hashOf(name, inode) for each entry of a folder, sorted, without a stat of any. It returns
// nil if the folder is unreadable.
func readInodes(dir string) (inodes []uint64) {
	folder, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(folder)
	var buffer [8 << 10]byte
	for {
		length, err := unix.Getdents(folder, buffer[:])
		if err != nil {
			return nil
		} else if length == 0 {
			slices.Sort(inodes)
			return inodes
		}
		for rest := buffer[:length]; len(rest) > 0; {
			size := binary.NativeEndian.Uint16(rest[unsafe.Offsetof(unix.Dirent{}.Reclen):])
			name, _, _ := bytes.Cut(rest[unsafe.Offsetof(unix.Dirent{}.Name):size], []byte{0})
			inodes, rest = append(inodes, hashOf(string(name), binary.NativeEndian.Uint64(rest))), rest[size:]
		}
	}
}

// wasExchanged reports whether an entry is known not to be the one that had its path at the start.
func (s startLayout) wasExchanged(name string, info fs.FileInfo) bool {
	parent := s[path.Dir(name)]
	if parent == nil || parent.inodes == nil {
		return false
	} else if info.IsDir() {
		// A mount point has another inode than its parent lists.
		return s.isForeign(name, info)
	}
	_, isSame := slices.BinarySearch(parent.inodes, hashOf(path.Base(name), stampOf(info).inode))
	return !isSame
}
