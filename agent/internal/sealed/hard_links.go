package sealed

import (
	"hash/crc32"
	"io/fs"
	"os"
	"syscall"
)

// Each name of a hard-linked file has a complete entry in the index, so readers that ignore HardLink make
// copies, and a client can drop any of the names.

func hasSeveralNames(info fs.FileInfo) bool {
	return !info.IsDir() && info.Sys().(*syscall.Stat_t).Nlink > 1
}

// markHardLinks gives all names of a file within one saved folder the same HardLink. The files must be
// sorted. The number derives from the first name, because inode numbers change with every restore.
func markHardLinks(files []*treeFile) {
	type inode struct {
		fileID
		root *os.Root
	}
	firstNames := map[inode]*treeFile{}
	for _, file := range files {
		if !file.hasSeveralNames || file.copyAt != nil {
			continue
		}
		key := inode{file.listed.fileID, file.root}
		if first := firstNames[key]; first == nil {
			firstNames[key] = file
		} else {
			first.HardLink = crc32.ChecksumIEEE([]byte(first.Path)) | 1
			file.HardLink = first.HardLink
		}
	}
}

// findHardLinks maps each further name of a file to the file's first name. Entries of different workers, or
// of a volume's merged saves, may share a number, so their other fields must agree too.
func findHardLinks(files map[string]*treeFile) map[string]*treeFile {
	type version struct {
		number uint32
		size   int64
		sum    string
		attributes
	}
	firstNames, further := map[version]*treeFile{}, map[string]version{}
	for _, file := range files {
		if file.HardLink == 0 {
			continue
		}
		key := version{file.HardLink, file.Size, file.Sum, file.attributes()}
		if first := firstNames[key]; first == nil || file.Path < first.Path {
			firstNames[key], file = file, first
		}
		if file != nil {
			further[file.Path] = key
		}
	}
	links := map[string]*treeFile{}
	for name, key := range further {
		links[name] = firstNames[key]
	}
	return links
}

// makeHardLinks creates the further names of files whose contents are complete.
func (u *union) makeHardLinks() error {
	for name, first := range u.hardLinks {
		if err := u.root.Link(first.Path, name); err != nil {
			return err
		}
	}
	// Adding or removing a name has changed the ctime.
	for name, file := range u.files {
		if file.HardLink != 0 || file.hasSeveralNames {
			info, err := u.root.Lstat(name)
			if err != nil {
				return err
			}
			file.listed = stampOf(info)
		}
	}
	return nil
}
