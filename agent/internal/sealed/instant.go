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
	// A listing catches up with a busy writer in at most so many rounds. It starts over at most so often.
	maxCatchUpRounds, maxListingAttempts = 1000, 3
	// Without events, files count as quiet after this time.
	unwatchedQuietPeriod = 2 * time.Second
)

// Instant describes the files that Freeze holds.
type FreezeResult struct {
	// States and IsEmpty have an entry for each folder. A state stays the same as long as no file changes.
	Fingerprints  []string
	IsEmpty []bool
	// IsQuiet is false if the kernel reports no writes, and a file has just changed.
	IsQuiet bool
}

// Freeze holds the files of several folders as they are at one instant, for the next snapshot of each or until Thaw. It lists and
// holds them, and then does so again for whatever has changed meanwhile, until nothing has. It returns nil if that never happens.
// The watcher may be nil.
func Freeze(watcher *activity.Watcher, options Wish, ordinary ...*Folder) (*FreezeResult, error) {
	var folders []*Folder
	for _, f := range ordinary {
		folders = append(folders, f.withPrivateFolders()...)
	}
	for _, f := range folders {
		f.lock.Lock()
		defer f.lock.Unlock()
		if f.thaw(); f.isFilling {
			return nil, nil
		}
	}
	time.Sleep(clockTick)
	for attempt := 1; attempt <= maxListingAttempts; attempt++ {
		changed, isComplete := watcher.Changes()
		isConsistent, err := true, error(nil)
		for _, f := range folders {
			if f.recordChanges(changed, isComplete && attempt == 1); err == nil {
				f.frozen, err = f.listAndHold(options)
			}
		}
		mustBeConsistent := folders
		if attempt == maxListingAttempts { // A busy temporary folder must not prevent the snapshot.
			mustBeConsistent = ordinary
		}
		if err == nil && watcher.HasUnwatchedFolders() {
			isConsistent = !slices.ContainsFunc(mustBeConsistent, func(f *Folder) bool { return f.differsFrom(f.frozen, options) })
		} else if err == nil {
			isConsistent = catchUpWithChanges(watcher, mustBeConsistent)
		}
		for _, f := range folders {
			if !slices.Contains(mustBeConsistent, f) {
				f.written = nil
			}
		}
		// A result must not depend on programs that a command has left in the background.
		if err == nil && (isConsistent || options.Ended && attempt == maxListingAttempts) {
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

// catchUp reports whether a round has passed without a change.
func catchUpWithChanges(watcher *activity.Watcher, folders []*Folder) (isConsistent bool) {
	patches := make([]map[location]*listing, len(folders))
	for i := range patches {
		patches[i] = map[location]*listing{}
	}
	for range maxCatchUpRounds {
		changed, isComplete := watcher.Changes()
		isChanged := func(f *Folder) bool { return f.isListed() && len(f.affectedEntries(changed)) > 0 }
		if isConsistent = isComplete && !slices.ContainsFunc(folders, isChanged); isConsistent || !isComplete {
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

// isListed is false for an Area until the command begins.
func (f *Folder) isListed() bool {
	return f.area == nil || !f.filled.IsZero() && len(f.frozen.sources) > 0
}

// differsFrom lists the folder again. Files that are open for writing may have grown.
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
	return !slices.EqualFunc(before.Files, now.Files, isSame) || !slices.Equal(before.Links, now.Links) || !maps.Equal(before.filled, now.filled)
}

func summarizeFrozen(folders []*Folder, options Wish, isUnwatched bool) *FreezeResult {
	result := &FreezeResult{IsQuiet: true}
	for _, f := range folders {
		hash := sha256.New()
		for _, file := range f.frozen.Files {
			fmt.Fprintln(hash, file.location(), file.listed, file.Mode, file.variant)
			isRecent := time.Since(time.UnixMilli(file.MTime)).Abs() < unwatchedQuietPeriod
			if isUnwatched && (file.isOpen && file.Size >= ownParts || !file.isOpen && isRecent) {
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
			// The last snapshot adds these, so it must not pass for the one before.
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

func (f *Folder) thaw() {
	if f.frozen != nil {
		f.frozen.close()
		f.frozen = nil
	}
}
