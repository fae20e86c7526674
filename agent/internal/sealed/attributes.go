package sealed

import (
	"cmp"
	"io/fs"
	"syscall"
	"time"
)

// modeBits are the bits that chmod sets: the permissions, setuid, setgid and the sticky bit.
const modeBits = 0o7777

// exact holds the optional fields of an index entry that only a restore into a pod needs.
type exact struct {
	// Nanos is added to the entry's MTime. It is negative for a date before 1970.
	Nanos int64 `json:"nanos,omitempty"`
	// CTime is the ctime in Unix microseconds, if it differs from the modification time.
	CTime int64 `json:"ctime,omitempty"`
	// StatMode is the whole st_mode, if the entry's Mode has other bits.
	StatMode uint32 `json:"statMode,omitempty"`
}

// attributes are the mode and the times of a file, symlink or folder, in the form that an index stores.
type attributes struct {
	// mode holds the permissions, including those of ownerAccess.
	mode uint32
	// mtime is in Unix milliseconds.
	mtime int64
	exact
}

func (f *treeFile) attributes() attributes { return attributes{uint32(f.rights()), f.MTime, f.exact} }
func (l treeLink) attributes() attributes  { return attributes{0, l.MTime, l.exact} }
func (f treeFolder) attributes() attributes {
	return attributes{f.Mode&0o777 | 0o700, f.MTime, f.exact}
}

func (f *treeFile) setAttributes(a attributes) { f.Mode, f.MTime, f.exact = a.mode, a.mtime, a.exact }

func (a attributes) folder(at location) treeFolder {
	return treeFolder{Path: at.path, Work: at.isWork, Mode: a.mode, MTime: a.mtime, exact: a.exact}
}

// link describes a symlink with the given readlink text. place is the task's path of the saved folder.
func (a attributes) link(at location, place, text string) treeLink {
	link := treeLink{Path: at.path, Work: at.isWork, MTime: a.mtime, exact: a.exact}
	if link.Target = relativeTarget(place, at.path, text); link.Target != text {
		link.absolute = text
	}
	return link
}

func attributesOf(info fs.FileInfo) attributes {
	a := attributes{mtime: max(0, info.ModTime().UnixMilli())}
	a.Nanos = int64(info.ModTime().Sub(time.UnixMilli(a.mtime)))
	a.setChanged(changedAt(info).UnixMicro())
	if info.Mode().Type() != fs.ModeSymlink {
		a.mode = uint32(info.Mode().Perm() | ownerAccess(info))
		if whole := info.Sys().(*syscall.Stat_t).Mode; whole&modeBits != a.mode {
			a.StatMode = whole
		}
	}
	return a
}

// ownerAccess returns the permissions that the agent and the user need in order to copy or delete an entry.
func ownerAccess(info fs.FileInfo) fs.FileMode {
	switch info.Mode().Type() {
	case fs.ModeDir:
		return 0o700
	case 0:
		return 0o400
	}
	return 0
}

// hasDate is false for the folders and symlinks of inputs, and of snapshots by releases up to 0.4.0.
func (a attributes) hasDate() bool { return a.mtime != 0 || a.exact != exact{} }

func (a attributes) exactMode() uint32 { return cmp.Or(a.StatMode, a.mode) & modeBits }

func (a attributes) modified() time.Time { return time.UnixMilli(a.mtime).Add(time.Duration(a.Nanos)) }

// changed returns the ctime in Unix microseconds.
func (a attributes) changed() int64 { return cmp.Or(a.CTime, a.mtime*1000+a.Nanos/1000) }

func (a *attributes) setChanged(micros int64) {
	if a.CTime = 0; a.changed() != micros {
		a.CTime = micros
	}
}
