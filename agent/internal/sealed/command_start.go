package sealed

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"time"
)

// pendingRestore is what remains of a restore or rollback until the command starts. It has to wait for the
// setup script, which may need deleted inputs, and which changes the dates of folders.
type pendingRestore struct {
	entries []*restoredEntry
	// folders and deleted describe the Folder's working folder.
	folders map[string]treeFolder
	deleted []string
	// lostInputs holds the paths that RestoreInputs must bring back, and reopened the trees that it has done.
	lostInputs, reopened map[string]bool
}

// deferFinishing dates the unpacked entries, and leaves the rest to RecordCommandStart. work has one union
// for the working folder, and then one for each private folder. The caller must hold f.lock.
func (f *Folder) deferFinishing(output []*restoredEntry, work []*union, isStaged bool) error {
	var all []*restoredEntry
	for i, desired := range work {
		pending := &pendingRestore{
			entries: desired.restoredEntries(isStaged), folders: desired.folders, deleted: desired.deletions(),
		}
		if i == 0 {
			pending.entries = append(pending.entries, output...)
			f.pending = pending
		} else {
			private := f.private[i-1]
			private.lock.Lock()
			private.pending = pending
			private.lock.Unlock()
		}
		all = append(all, pending.entries...)
	}
	return f.provenance.finish(all, finishDates)
}

// RecordCommandStart marks the end of the task's setup script in this pod, and completes the last restore or
// rollback. RollBack never removes files that the setup script wrote.
//
// The error is a PrivateError if only the home or temporary folder is incomplete.
func (f *Folder) RecordCommandStart() error {
	now := time.Now()
	isFirst := f.commandBegan.CompareAndSwap(nil, &now)
	if isFirst {
		time.Sleep(clockTick)
	}
	var all []*restoredEntry
	var privateErr error
	for _, folder := range f.withScratch() {
		folder.lock.Lock()
		defer folder.lock.Unlock()
		if isFirst && folder.area != nil {
			folder.filled, folder.start = now, nil
		}
		entries, err := folder.applyPending()
		if err != nil && folder.area == nil {
			return err
		}
		all, privateErr = append(all, entries...), errors.Join(privateErr, err)
	}
	if len(all) > 0 {
		if err := f.provenance.finish(all, finishExactly); err != nil {
			return err
		}
	}
	if privateErr != nil {
		return PrivateError{privateErr}
	}
	return nil
}

// PrivateError says why the home or temporary folder was not fully restored. The command can start anyway.
type PrivateError struct{ error }

// CommandStartedAt returns when the run's first command started in this pod, or nil if none has.
func (f *Folder) CommandStartedAt() *time.Time { return f.commandBegan.Load() }

// applyPending moves the staged entries into f.work, and repeats the snapshot's deletions. It returns the
// entries that need their modes and dates.
func (f *Folder) applyPending() ([]*restoredEntry, error) {
	root, err := os.OpenRoot(f.work)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	f.written = nil
	if f.start == nil {
		if err := f.placeInherited(root); err != nil {
			return nil, err
		}
		f.start = scanLayout(source{root, true, f.filled, f.area})
	}
	if f.area != nil {
		touchStaged(root)
	}
	if err := Unstage(f.work); err != nil || f.pending == nil {
		return nil, err
	}
	pending := f.pending
	if err := repeatDeletions(root, pending.deleted); err != nil {
		return nil, err
	}
	f.pending = nil
	for _, entry := range pending.entries {
		if entry.isStaged {
			entry.top = f.work
		}
	}
	return append(pending.entries, f.start.entriesToReset(f.work, pending.folders, f.filled)...), nil
}

// repeatDeletions removes paths without following symlinks.
func repeatDeletions(root *os.Root, names []string) error {
	handles := folderHandles{}
	defer handles.close()
	for _, name := range names {
		_, err := handles.find(root.Name(), name)
		if err == nil {
			err = removeAll(root, name)
		}
		if err != nil && !isAbsent(err) {
			return fmt.Errorf("cannot delete %q, as the command had: %w", name, err)
		}
	}
	return nil
}

// removeAll is like Root.RemoveAll, but also removes read-only folders.
func removeAll(root *os.Root, name string) error {
	if err := root.RemoveAll(name); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	var unlockAll func(name string)
	unlockAll = func(name string) {
		if info, err := root.Lstat(name); err == nil && info.IsDir() {
			unlock(root, name, info)
			// The second attempt reports a folder that is still unreadable.
			entries, _ := fs.ReadDir(anyNames{root}, name)
			for _, entry := range entries {
				unlockAll(name + "/" + entry.Name())
			}
		}
	}
	if parent, err := root.Lstat(path.Dir(name)); err == nil {
		unlock(root, path.Dir(name), parent)
	}
	unlockAll(name)
	return root.RemoveAll(name)
}
