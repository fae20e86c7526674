package sealed

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"dekuper.io/agent/internal/activity"
)

const (
	// maxCatchUpRounds limits how many times Freeze updates a listing while files keep changing.
	maxCatchUpRounds = 1000
	// maxListingAttempts limits how many times Freeze lists the folders from scratch.
	maxListingAttempts = 3
	// unwatchedQuietPeriod applies when inotify is unavailable. A file that was modified within this period
	// suggests that a save is still under way.
	unwatchedQuietPeriod = 2 * time.Second
)

// FreezeResult summarizes the files that Freeze has captured.
type FreezeResult struct {
	// Fingerprints and IsEmpty have one element per folder. A fingerprint changes whenever a file in the
	// folder does.
	Fingerprints []string
	IsEmpty      []bool
	// IsQuiet is false if inotify is unavailable and the files' metadata suggests that a save is under way.
	IsQuiet bool
}

// Freeze captures the files of several folders as they are at a single instant, without pausing the command.
// The files stay protected until each folder's next snapshot, or until Thaw.
//
// Freeze lists the files and protects their contents (see heldFile). It then does the same for any files that
// changed in the meantime, until a round finds no changes. If the files never stop changing, the result is
// nil. watcher may be nil.
func Freeze(watcher *activity.Watcher, options Wish, ordinary ...*Folder) (*FreezeResult, error) {
	var folders []*Folder
	for _, f := range ordinary {
		folders = append(folders, f.withPrivateFolders()...)
	}
	for _, f := range folders {
		f.lock.Lock()
		defer f.lock.Unlock()
		f.thaw()
		if f.isFilling {
			return nil, nil
		}
	}
	time.Sleep(clockTick)
	for attempt := 1; attempt <= maxListingAttempts; attempt++ {
		changed, isComplete := watcher.Changes()
		isConsistent := true
		var err error
		for _, f := range folders {
			f.recordChanges(changed, isComplete && attempt == 1)
			if err == nil {
				f.frozen, err = f.listAndHold(options)
			}
		}
		mustBeConsistent := folders
		// The last attempt tolerates changes in the home and temporary folders, which must not prevent a
		// snapshot.
		if attempt == maxListingAttempts {
			mustBeConsistent = ordinary
		}
		if err == nil && watcher.HasUnwatchedFolders() {
			isConsistent = !slices.ContainsFunc(mustBeConsistent, func(f *Folder) bool {
				return f.differsFrom(f.frozen, options)
			})
		} else if err == nil {
			isConsistent = catchUpWithChanges(watcher, mustBeConsistent)
		}
		for _, f := range folders {
			if !slices.Contains(mustBeConsistent, f) {
				f.written = nil
			}
		}
		// Once the command has ended, accept the last attempt even if files were still changing. Otherwise a
		// background process that keeps writing could block the result.
		isLastChance := options.Ended && attempt == maxListingAttempts
		if err == nil && (isConsistent || isLastChance) {
			for _, f := range folders {
				watcher.NoteEmpty(f.frozen.emptyFiles())
			}
			return summarizeFrozen(ordinary, options, watcher.HasUnwatchedFolders()), nil
		}
		for _, f := range folders {
			f.thaw()
			f.written = nil
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// emptyFiles returns the absolute paths of the files without content.
func (l *listing) emptyFiles() (paths []string) {
	for _, file := range l.Files {
		if file.Size == 0 {
			paths = append(paths, filepath.Join(file.root.Name(), file.Path))
		}
	}
	return paths
}

// catchUpWithChanges patches the frozen listings with the changes that the watcher reports. It returns true
// once a round passes without changes, which proves that the listings show a single instant.
func catchUpWithChanges(watcher *activity.Watcher, folders []*Folder) (isConsistent bool) {
	patches := make([]map[location]*listing, len(folders))
	for i := range patches {
		patches[i] = map[location]*listing{}
	}
	for range maxCatchUpRounds {
		changed, isComplete := watcher.Changes()
		isChanged := func(f *Folder) bool { return f.isListed() && len(f.affectedEntries(changed)) > 0 }
		isConsistent = isComplete && !slices.ContainsFunc(folders, isChanged)
		if isConsistent || !isComplete {
			break
		}
		for i, f := range folders {
			if !f.isListed() {
				continue
			}
			f.recordChanges(changed, true)
			for entry := range f.affectedEntries(changed) {
				patches[i][entry].release()
				patch := f.frozen.relistEntry(entry)
				patch.holdFiles(patch.Files[:min(len(patch.Files), max(0, maxHeldFiles-len(patches[i])))], f.Spare)
				patches[i][entry] = patch
			}
		}
	}
	for i, f := range folders {
		f.frozen.applyPatches(patches[i])
	}
	return isConsistent
}

// isListed reports whether the frozen listing covers the folder. The home and temporary folders are not
// covered until the command starts.
func (f *Folder) isListed() bool {
	return f.area == nil || !f.filled.IsZero() && len(f.frozen.sources) > 0
}

// differsFrom reports whether a new listing of the folder differs from before. Changes to files that were
// open for writing are ignored.
func (f *Folder) differsFrom(before *listing, options Wish) bool {
	f.written = nil
	now, err := f.list(options)
	if err != nil {
		return true
	}
	defer now.close()
	isSame := func(old, current *treeFile) bool {
		return old.Path == current.Path && (old.isOpen || old.listed == current.listed)
	}
	return !slices.EqualFunc(before.Files, now.Files, isSame) || !slices.Equal(before.Links, now.Links) ||
		!maps.Equal(before.filled, now.filled)
}

// summarizeFrozen computes the fingerprint of each folder's frozen listing.
func summarizeFrozen(folders []*Folder, options Wish, isUnwatched bool) *FreezeResult {
	result := &FreezeResult{IsQuiet: true}
	for _, f := range folders {
		hash := sha256.New()
		for _, file := range f.frozen.Files {
			fmt.Fprintln(hash, file.location(), file.listed, file.Mode, file.variant)
			isRecent := time.Since(time.UnixMilli(file.MTime)).Abs() < unwatchedQuietPeriod
			isLargeAndOpen := file.isOpen && file.Size >= ownParts
			wasJustWritten := !file.isOpen && isRecent
			if isUnwatched && (isLargeAndOpen || wasJustWritten) {
				result.IsQuiet = false
			}
		}
		fmt.Fprintln(hash, f.frozen.Links, f.frozen.Folders, f.frozen.Skipped)
		isEmpty := f.frozen.isEmpty()
		for _, private := range f.private {
			for _, file := range private.frozen.Files {
				fmt.Fprintln(hash, file.Path, file.listed, file.Mode, file.variant)
			}
			fmt.Fprintln(hash, private.frozen.Links, len(private.frozen.Skipped))
			isEmpty = isEmpty && private.frozen.isEmpty()
		}
		if f.work != "" && options.Ended {
			// Only the final snapshot includes symlink targets and the list of unsaved paths, so its
			// fingerprint must differ from that of the previous snapshot.
			if links := len(f.frozen.Links) + len(f.frozen.outside); links+len(options.LeftBehind) > 0 {
				fmt.Fprintln(hash, links, options.LeftBehind)
				isEmpty = false
			}
		}
		result.IsEmpty = append(result.IsEmpty, isEmpty)
		result.Fingerprints = append(result.Fingerprints, hex.EncodeToString(hash.Sum(nil)))
	}
	return result
}

// Thaw releases the files that Freeze holds.
func (f *Folder) Thaw() {
	for _, folder := range f.withPrivateFolders() {
		folder.lock.Lock()
		folder.thaw()
		folder.lock.Unlock()
	}
}

// thaw is like Thaw, but leaves the home and temporary folders in f.private alone. The caller must hold
// f.lock.
func (f *Folder) thaw() {
	if f.frozen != nil {
		f.frozen.close()
		f.frozen = nil
	}
}

// captures holds what Freeze has captured of a folder.
type captures struct{ frozen *listing }
