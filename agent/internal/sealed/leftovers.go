package sealed

import (
	"io/fs"
	"time"
)

// leftovers identifies the files and symlinks that earlier runs in a reused pod wrote to the working folder.
// Snapshots can include them so that a script finds them again in a new pod, but they are not delivered with
// the current run's result.
type leftovers struct {
	// since is when the pod's first run received its inputs.
	since time.Time
	// inputs holds the paths of the current run's inputs.
	inputs places
}

// NextRun prepares the folder for another run in the same pod. Call it instead of WorkIsFilled once that
// run's inputs are in place.
func (f *Folder) NextRun(inputs *Inputs) {
	f.lock.Lock()
	if f.leftovers == nil {
		f.leftovers = &leftovers{since: f.filled}
	}
	f.leftovers.inputs = inputs.paths
	// The remembered chunks are encrypted with the previous run's key, so they cannot be reused.
	f.parts, f.copies = nil, nil
	f.lock.Unlock()
	for _, private := range f.private {
		private.resetPrivateForNextRun()
	}
	f.WorkIsFilled()
}

// has reports whether an entry is a leftover of an earlier run that snapshots can include. Call it only for
// entries that the current run has not changed. target is the entry's symlink target, if any.
func (l *leftovers) has(name string, info fs.FileInfo, target string) bool {
	if l == nil || l.inputs[name] || !changedAt(info).After(l.since) {
		return false
	}
	return info.Mode().IsRegular() || info.Mode().Type() == fs.ModeSymlink && staysInside(name, target)
}
