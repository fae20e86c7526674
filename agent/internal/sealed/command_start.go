package sealed

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"time"
)

// deferFinishing dates the unpacked entries, and leaves the rest to RecordCommandStart.
// The caller must hold Folder.lock.
func (r *Restorer) deferFinishing(output []*restoredEntry, target restoreTarget, isStaged bool) error {
	var all []*restoredEntry
	for i, desired := range target.overlays() {
		pending := &pendingRestore{
			entries: desired.restoredEntries(isStaged), folders: desired.folders, deleted: desired.deletions(),
		}
		if i == 0 {
			pending.deleted = r.deletedInputs.withoutRecalled(pending.deleted)
			pending.entries = append(pending.entries, output...)
			r.state.setPending(pending)
		} else {
			private := r.folder.private[i-1]
			private.lock.Lock()
			private.Restorer.state.setPending(pending)
			private.lock.Unlock()
		}
		all = append(all, pending.entries...)
	}
	return r.folder.provenance.finish(all, finishDates)
}

// RecordCommandStart marks the end of the task's setup script in this pod, and completes the last restore or
// rollback. RollBack never removes files that the setup script wrote.
//
// The error is a PrivateError if only the home or temporary folder is incomplete.
func (r *Restorer) RecordCommandStart() error {
	now := time.Now()
	isFirst := r.folder.commandBegan.CompareAndSwap(nil, &now)
	if isFirst {
		time.Sleep(clockTick)
	}
	var all []*restoredEntry
	var privateErr error
	for _, folder := range r.folder.withScratch() {
		folder.lock.Lock()
		defer folder.lock.Unlock()
		if isFirst && folder.area != nil {
			folder.filled, folder.start = now, nil
		}
		entries, err := folder.Restorer.applyPending()
		if err != nil && folder.area == nil {
			return err
		}
		all, privateErr = append(all, entries...), errors.Join(privateErr, err)
	}
	if len(all) > 0 {
		if err := r.folder.provenance.finish(all, finishExactly); err != nil {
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

// applyPending moves the staged entries into Folder.work, and repeats the snapshot's deletions. It returns the
// entries that need their modes and dates.
func (r *Restorer) applyPending() ([]*restoredEntry, error) {
	root, err := os.OpenRoot(r.folder.work)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	r.folder.Capturer.forgetChanges()
	isAfterSetup := r.folder.start == nil
	if isAfterSetup {
		if err := r.placeInherited(root); err != nil {
			return nil, err
		}
		r.folder.start = scanLayout(source{root, true, r.folder.filled, r.folder.area})
	}
	if r.folder.area != nil {
		touchStaged(root)
	}
	if err := Unstage(r.folder.work); err != nil || r.state.pending == nil {
		return nil, err
	}
	pending := r.state.pending
	if isAfterSetup && r.folder.area == nil {
		r.deletedInputs.ofSetup = holdSetupFiles(root, pending.deleted, r.folder.filled)
	}
	if err := repeatDeletions(root, pending.deleted); err != nil {
		return nil, err
	}
	if err := r.deletedInputs.ofSetup.bringBack(root, r.deletedInputs.recalled); err != nil {
		return nil, fmt.Errorf("cannot bring back a file of the setup script: %w", err)
	}
	r.state.dropPending()
	for _, entry := range pending.entries {
		if entry.isStaged {
			entry.top = r.folder.work
		}
	}
	return append(pending.entries, r.folder.start.entriesToReset(r.folder.work, pending.folders, r.folder.filled)...), nil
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
