package sealed

import (
	"io/fs"
	"time"
)

// leftovers are the files and links that earlier runs in a kept pod wrote into the working folder. A snapshot can hold them as
// shadowed entries: a script finds them again in a new pod, but they are no part of this run's result.
type leftovers struct {
	since  time.Time // When the first run got its inputs.
	inputs places    // Of this run.
}

// NextRun takes the place of WorkIsFilled when a later run has got its inputs.
func (f *Folder) NextRun(inputs *Inputs) {
	f.lock.Lock()
	if f.leftovers == nil {
		f.leftovers = &leftovers{since: f.filled}
	}
	f.leftovers.inputs = inputs.paths
	f.parts, f.copies = nil, nil // They are sealed with the last run's key.
	f.lock.Unlock()
	for _, private := range f.private {
		private.resetPrivateForNextRun()
	}
	f.WorkIsFilled()
}

// has tells whether an entry that this run has not changed is a leftover that a tree can hold. target is that of a link.
func (l *leftovers) has(name string, info fs.FileInfo, target string) bool {
	if l == nil || l.inputs[name] || !changedAt(info).After(l.since) {
		return false
	}
	return info.Mode().IsRegular() || info.Mode().Type() == fs.ModeSymlink && staysInside(name, target)
}
