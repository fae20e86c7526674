package sealed

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// CanRollBack reports whether a command has started in this pod, and no restored files are still staged.
func (r *Restorer) CanRollBack() bool {
	_, err := os.Lstat(filepath.Join(r.folder.work, staging))
	return r.folder.commandBegan.Load() != nil && err != nil
}

// RollBack undoes what commands in this pod have written since a snapshot of the output, or returns the
// chunks that are still missing. Data that snapshots leave out stays as it is. Modified input files
// are deleted, so call RestoreInputs afterwards.
func (r *Restorer) RollBack(ctx context.Context, key *Key, store *Store, roots []string) (missing []string, err error) {
	r.folder.lock.Lock()
	defer r.folder.lock.Unlock()
	r.folder.Capturer.thaw()
	trees, missing, err := store.readTrees(key, roots)
	if err != nil || len(missing) > 0 {
		return missing, err
	}
	target := r.targetOf(withoutLegacyPartialFiles(trees), ".")
	unions := append([]*union{target.own}, target.overlays()...)
	for _, desired := range unions {
		desired.former = places{}
	}
	name := fmt.Sprint("back ", r.folder.dir, roots)
	if !r.state.isResuming(name) {
		if err := r.removeEntriesNotInSnapshot(trees, target); err != nil {
			return nil, err
		}
	}
	r.state.beginUnpacking(name)
	if missing, err = unpack(ctx, name, key, store, unions...); err != nil || len(missing) > 0 {
		return missing, err
	}
	var reopened []*restoredEntry
	if r.state.pending != nil {
		// No command has started since the last rollback.
		reopened = slices.DeleteFunc(r.state.pending.entries, func(entry *restoredEntry) bool { return !entry.isPristine })
	}
	if err := r.deferFinishing(append(target.own.restoredEntries(false), reopened...), target, false); err != nil {
		return nil, err
	}
	r.state.pending.lostInputs, r.state.pending.reopened = r.findLostInputs(), map[string]bool{}
	r.rememberRestoredScratch(trees)
	r.folder.Capturer.forgetChanges()
	r.savedOutput = savedPathsOf(target.own)
	r.state.finishUnpacking()
	return nil, nil
}

// findLostInputs returns the entries of the start layout that are gone, although the snapshot has not deleted
// them.
func (r *Restorer) findLostInputs() map[string]bool {
	lost, handles := map[string]bool{}, folderHandles{}
	defer handles.close()
	for folder := range r.folder.start {
		for _, name := range r.folder.start.missingIn(r.folder.work, folder, handles) {
			lost[name] = true
		}
	}
	for _, name := range r.state.pending.deleted {
		delete(lost, name)
	}
	return lost
}

// RestoreInputs unpacks the entries of one tree of inputs that are absent after RollBack, or returns the
// chunks that are still missing. rank is as in Inputs.
func (r *Restorer) RestoreInputs(
	ctx context.Context,
	key *Key,
	store *Store,
	root string,
	rank int,
) (missing []string, err error) {
	return r.restoreLost(ctx, key, store, root, rank, func(entry location) bool {
		return !r.folder.inherited.work[entry.path] && !isAtOrBelow(entry.path, r.folder.inherited.deleted)
	})
}

// RestoreInherited is RestoreInputs for a tree that was given to Inherit.
func (r *Restorer) RestoreInherited(ctx context.Context, key *Key, store *Store, root string, rank int) (missing []string, err error) {
	return r.restoreLost(ctx, key, store, root, rank, func(entry location) bool { return entry.isWork })
}

func (r *Restorer) restoreLost(
	ctx context.Context,
	key *Key,
	store *Store,
	root string,
	rank int,
	isWanted func(location) bool,
) (missing []string, err error) {
	r.folder.lock.Lock()
	defer r.folder.lock.Unlock()
	pending := r.state.pending
	if root == "" || pending == nil || len(pending.lostInputs) == 0 || pending.reopened[root] {
		return nil, nil
	}
	index, missing, err := store.readTree(key, root)
	if err != nil || len(missing) > 0 {
		return missing, err
	}
	isLost := func(entry location) bool { return isAtOrBelow(entry.path, pending.lostInputs) && isWanted(entry) }
	index = index.all()
	for _, name := range index.filterByRank(rank) {
		index.Folders = append(index.Folders, treeFolder{Path: name, Mode: plainFolder})
	}
	desired := unionOf([]*tree{index.only(isLost)}, r.folder.work)
	desired.former = places{}
	if missing, err = unpack(ctx, fmt.Sprint("again ", r.folder.work, root), key, store, desired); err != nil || len(missing) > 0 {
		return missing, err
	}
	// Folders get their attributes from the start layout or the snapshot. For symlinks, see setDefaultDates.
	desired.folders = nil
	newest := int64(1)
	for _, file := range index.Files {
		newest = max(newest, file.MTime)
	}
	for name, link := range desired.links {
		link.MTime = cmp.Or(link.MTime, newest)
		desired.links[name] = link
	}
	for _, entry := range desired.restoredEntries(false) {
		entry.isPristine = true
		pending.entries = append(pending.entries, entry)
	}
	pending.reopened[root] = true
	return nil, nil
}

// skippedPaths is a set of paths as tree.Skipped spells them, with U+FFFD in place of invalid UTF-8.
type skippedPaths map[string]bool

func (s skippedPaths) has(name string) bool { return s[strings.ToValidUTF8(name, "\ufffd")] }

// removeEntriesNotInSnapshot deletes the entries that commands or an earlier restore have written, except for
// those that the snapshot contains or lists as skipped.
func (r *Restorer) removeEntriesNotInSnapshot(trees []*tree, target restoreTarget) error {
	skipped := skippedPaths{}
	for _, index := range trees {
		lost, isComplete := index.lost()
		// The snapshot's list of skipped entries is incomplete, so no entry is known to be safe to delete.
		if !isComplete {
			return nil
		}
		for _, entry := range lost {
			// A renamed input folder that did not fit returns to its old path.
			isMovedInput := entry.Reason == noRoom && !path.IsAbs(entry.Path)
			if entry.Reason != special && entry.Reason != outdated && !isMovedInput {
				skipped[entry.Path] = true
			}
		}
	}
	for i, folder := range r.folder.private {
		if err := folder.Restorer.removeNewerPrivate(target.private[i], skipped); err != nil {
			return err
		}
	}
	listed, err := r.folder.Capturer.list(Wish{Ended: true})
	if err != nil {
		return err
	}
	defer listed.close()
	// Iterate backwards, so that each folder is emptied before it is removed.
	for _, entry := range slices.Backward(append(slices.Collect(listed.locations()), listed.specials...)) {
		root := listed.sources[0].root
		if entry.isWork {
			root = listed.sources[len(listed.sources)-1].root
		}
		info, err := root.Lstat(entry.path)
		isWanted := target.outputPaths().has(entry)
		wasRestored := r.restoredPaths.has(entry)
		if err != nil || isWanted || skipped.has(entry.path) {
			continue
		}
		wasMoved := entry.isWork && listed.wasMoved(entry.path, info)
		predatesCommand := !wasRestored && !wasMoved && !changedAt(info).After(*r.folder.commandBegan.Load())
		if predatesCommand || entry.isWork && info.IsDir() && r.folder.start[entry.path] != nil {
			continue
		}
		if err := root.Remove(entry.path); err != nil && !info.IsDir() {
			return err
		}
	}
	return nil
}
