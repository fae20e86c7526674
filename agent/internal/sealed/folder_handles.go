package sealed

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"time"

	"golang.org/x/sys/unix"
)

const maxFolderHandles = 512

// anyNames is a file system for fs.WalkDir and fs.ReadDir. Unlike Root.FS, it accepts names that are not
// valid UTF-8.
type anyNames struct{ root *os.Root }

func (a anyNames) Open(name string) (fs.File, error) {
	return a.root.OpenFile(name, unix.O_RDONLY|unix.O_DIRECTORY, 0)
}

// folderHandles reaches entries without following any symlink, whereas os.Root follows those that stay inside
// it. It keeps folders open, so most operations take one system call. The keys are a top folder and a
// subfolder of it.
type folderHandles map[[2]string]int

func (h folderHandles) open(top, name string) (handle int, err error) {
	if handle, isOpen := h[[2]string{top, name}]; isOpen {
		return handle, nil
	}
	const flags = unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC
	if name == "." {
		handle, err = unix.Open(top, flags, 0)
	} else if handle, err = h.open(top, path.Dir(name)); err == nil {
		handle, err = unix.Openat(handle, path.Base(name), flags|unix.O_NOFOLLOW, 0)
	}
	if err != nil {
		return 0, err
	}
	if len(h) == maxFolderHandles {
		h.close()
	}
	h[[2]string{top, name}] = handle
	return handle, nil
}

func (h folderHandles) close() {
	for _, handle := range h {
		unix.Close(handle)
	}
	clear(h)
}

// diskEntry is a file, symlink or folder on disk. It is valid until the next call of find.
type diskEntry struct {
	parent int
	name   string
	stat   unix.Stat_t
}

func (h folderHandles) find(top, name string) (entry diskEntry, err error) {
	entry.name = path.Base(name)
	if entry.parent, err = h.open(top, path.Dir(name)); err == nil {
		err = entry.refresh()
	}
	return entry, err
}

// isAbsent reports whether find failed because there is no such entry.
func isAbsent(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP)
}

func (e *diskEntry) refresh() error {
	return unix.Fstatat(e.parent, e.name, &e.stat, unix.AT_SYMLINK_NOFOLLOW)
}

func (e *diskEntry) kind() uint32 { return e.stat.Mode & unix.S_IFMT }

func (e *diskEntry) stamp() stamp {
	return stamp{fileID{e.stat.Dev, e.stat.Ino}, e.stat.Size, e.stat.Mtim.Nano(), e.stat.Ctim.Nano()}
}

// setModified sets the modification and access times, which also moves the ctime to the present.
func (e *diskEntry) setModified(modified time.Time) error {
	at := unix.Timespec{Sec: modified.Unix(), Nsec: int64(modified.Nanosecond())}
	if err := unix.UtimesNanoAt(e.parent, e.name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	return e.refresh()
}

// setMode does nothing if the entry is a symlink, or has that mode already.
func (e *diskEntry) setMode(mode uint32) error {
	if e.kind() == unix.S_IFLNK || e.stat.Mode&modeBits == mode {
		return nil
	}
	if err := unix.Fchmodat(e.parent, e.name, mode, 0); err != nil {
		return err
	}
	return e.refresh()
}
