// Package cleanup returns a task's container to the state in which it started, so that the next job in the same pod
// finds nothing of the one before.
//
// What a job has added to a listed folder is deleted. Nothing can restore a file of the image, and on an overlay file
// system a changed file looks like a new one. So any other change spoils the container, and the job gets a new pod.
package cleanup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxListedEntries bounds the listing of one scratch folder, because every container starts with it.
	maxListedEntries = 2_000
	// timeLimit bounds one cleaning. A new pod would be faster.
	timeLimit = 10 * time.Second
	// bytecodeFolder may stay: Python compiles the image's modules into it, and checks each file against its source.
	bytecodeFolder = "__pycache__"
)

// Spoiled is the error for a change that cannot be undone. Its value names what has changed.
type Spoiled string

func (s Spoiled) Error() string { return "the previous job has changed " + string(s) }

// Baseline is what a container had when it started.
type Baseline struct {
	at      time.Time
	roots   []string
	skipped []string
	// listed has the names in those folders in which new entries can be told from the image's.
	listed map[string]map[string]bool
}

// NewBaseline lists the top of root, and the scratch folders in which jobs usually write. The skipped folders
// are never read or changed, apart from any scratch folders in them.
func NewBaseline(root string, scratch, skipped []string) *Baseline {
	b := &Baseline{roots: append([]string{root}, scratch...), skipped: skipped, listed: map[string]map[string]bool{}}
	b.list(root, 0)
	for _, folder := range scratch {
		b.list(folder, maxListedEntries)
	}
	b.at = time.Now()
	return b
}

// list reads a folder, and those below it by depth until it has seen more than budget entries.
func (b *Baseline) list(top string, budget int) {
	for queue := []string{top}; len(queue) > 0 && budget >= 0; queue = queue[1:] {
		entries, err := os.ReadDir(queue[0])
		if err != nil {
			continue
		}
		names := map[string]bool{}
		for _, entry := range entries {
			names[entry.Name()] = true
			if path := filepath.Join(queue[0], entry.Name()); entry.IsDir() && !slices.Contains(b.skipped, path) {
				queue = append(queue, path)
			}
		}
		b.listed[queue[0]], budget = names, budget-len(entries)
	}
}

// Restore deletes what has been added since the baseline. It returns Spoiled if anything else has changed.
// No process may write meanwhile.
func (b *Baseline) Restore() error {
	walk := walker{b, time.Now().Add(timeLimit)}
	for _, root := range b.roots {
		if _, isListed := b.listed[root]; !isListed {
			continue
		}
		if _, err := walk.visit(root, mount{}); err != nil {
			return err
		}
	}
	return nil
}

// mount is the file system that a walk is in.
type mount struct {
	device uint64
	// writableSince is when an overlay's upper layer was made. It is zero for other file systems.
	writableSince time.Time
}

type walker struct {
	*Baseline
	deadline time.Time
}

// visit restores an entry that the baseline may have had, and tells whether it has been touched.
func (w walker) visit(path string, in mount) (isChanged bool, err error) {
	info, err := os.Lstat(path)
	if err != nil || time.Now().After(w.deadline) {
		return true, Spoiled(path)
	}
	isChanged = changedAt(info).After(w.at)
	if !info.IsDir() {
		if isChanged && !isReadOnly(path) {
			return true, Spoiled(path)
		}
		return false, nil
	}
	if device := info.Sys().(*syscall.Stat_t).Dev; device != in.device {
		in = mountAt(path, device)
	}
	// To change anything, an overlay first copies all folders above it into its upper layer.
	if changedAt(info).Before(in.writableSince) || isReadOnly(path) {
		return false, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil && (isChanged || !errors.Is(err, fs.ErrPermission)) {
		return true, Spoiled(path)
	}
	names, isListed := w.listed[path]
	isExplained, found := !isChanged, 0
	for _, entry := range entries {
		child := filepath.Join(path, entry.Name())
		if names[entry.Name()] {
			found++
		}
		switch {
		case isListed && !names[entry.Name()]:
			err = Remove(child)
		case entry.Name() == bytecodeFolder || slices.Contains(w.skipped, child) || slices.Contains(w.roots, child):
			info, err := entry.Info()
			isExplained = isExplained || err == nil && changedAt(info).After(w.at)
		default:
			var isChildChanged bool
			isChildChanged, err = w.visit(child, in)
			isExplained = isExplained || isChildChanged
		}
		if err != nil {
			return true, err
		}
	}
	// An entry was deleted, or this is a new and empty folder.
	if found < len(names) || !isListed && !isExplained {
		return true, Spoiled(path)
	}
	return isChanged, nil
}

func mountAt(path string, device uint64) mount {
	return mount{device, WritableSince(path)}
}

// WritableSince returns when the upper layer of the overlay at a mount point was made, or zero for another file system.
// Nothing has changed below a folder whose ctime is earlier.
func WritableSince(path string) time.Time {
	var system unix.Statfs_t
	var top unix.Statx_t
	if unix.Statfs(path, &system) != nil || system.Type != unix.OVERLAYFS_SUPER_MAGIC ||
		unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &top) != nil || top.Mask&unix.STATX_BTIME == 0 {
		return time.Time{}
	}
	return time.Unix(top.Btime.Sec, int64(top.Btime.Nsec))
}

func isReadOnly(path string) bool {
	var system unix.Statfs_t
	return unix.Statfs(path, &system) == nil && system.Flags&unix.ST_RDONLY != 0
}

func changedAt(info fs.FileInfo) time.Time {
	return time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix())
}

// Remove deletes an entry, even if the job has taken away the permission to write in its folders.
func Remove(path string) error {
	if os.RemoveAll(path) == nil {
		return nil
	}
	_ = filepath.WalkDir(path, func(folder string, entry fs.DirEntry, _ error) error {
		if entry != nil && entry.IsDir() {
			_ = os.Chmod(folder, 0o700)
		}
		return nil
	})
	if os.RemoveAll(path) != nil {
		return Spoiled(path)
	}
	return nil
}
