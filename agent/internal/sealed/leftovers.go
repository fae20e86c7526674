package sealed

import (
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// leftovers identifies the entries that earlier runs in a reused pod wrote to the working folder.
// Snapshots can include them so that a script finds them again in a new pod, but they are not delivered with
// the current run's result.
type leftovers struct {
	// since is when the pod's first run received its inputs.
	since time.Time
	// inputs and inherited hold the paths that the current run gets in every pod.
	inputs, inherited places
	// firstStart is the layout at the start of the pod's first run.
	firstStart startLayout
}

// NextRun prepares the folder for another run in the same pod. Call it instead of WorkIsFilled once that
// run's inputs are in place.
func (f *Folder) NextRun(inputs *Inputs) {
	f.lock.Lock()
	if f.leftovers == nil {
		f.leftovers = &leftovers{since: f.filled, firstStart: f.start}
	}
	f.leftovers.inputs = inputs.paths
	// The remembered chunks are encrypted with the previous run's key, so they cannot be reused.
	f.saved.chunks, f.saved.copies = nil, nil
	f.Restorer.state.dropPending()
	f.Restorer.deletedInputs.ofSetup.release()
	f.Restorer.deletedInputs = deletedInputs{}
	if f.strays != nil {
		f.strays.saved.chunks = nil
		*f.strays = strayFolder{Folder: f.strays.Folder}
	}
	f.lock.Unlock()
	for _, private := range f.private {
		private.resetPrivateForNextRun()
	}
	f.WorkIsFilled()
	f.lock.Lock()
	defer f.lock.Unlock()
	f.leftovers.inherited = f.inherited.work
	_ = os.RemoveAll(filepath.Join(f.work, InheritedFolder)) // It exists only if the last run's setup script failed.
}

// ForgetLeftovers is called after NextRun if the earlier runs' files have been deleted.
func (f *Folder) ForgetLeftovers() {
	for _, folder := range append([]*Folder{f}, f.private...) {
		folder.lock.Lock()
		folder.leftovers = nil
		folder.lock.Unlock()
	}
}

// has reports whether an entry is a leftover of an earlier run that snapshots can include. Call it only for
// entries that the current run has not changed.
func (l *leftovers) has(name string, info fs.FileInfo) bool {
	if l == nil || info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
		return false
	}
	if _, isInput := l.inputs[name]; isInput || l.inherited[name] {
		return false
	}
	// An entry that is older than the first run, but was not there at its start, lies in a renamed folder.
	return changedAt(info).After(l.since) || l.firstStart != nil && !l.firstStart.has(name)
}
