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
	maxRounds, maxListings = 1000, 3
	// Without events, files count as quiet after this time.
	quietAfter = 2 * time.Second
)

// Instant describes the files that Freeze holds.
type Instant struct {
	// States and IsEmpty have an entry for each folder. A state stays the same as long as no file changes.
	States  []string
	IsEmpty []bool
	// IsQuiet is false if the kernel reports no writes, and a file has just changed.
	IsQuiet bool
}

// Freeze holds the files of several folders as they are at one instant, for the next snapshot of each or until Thaw. It lists and
// holds them, and then does so again for whatever has changed meanwhile, until nothing has. It returns nil if that never happens.
// The watcher may be nil.
func Freeze(watcher *activity.Watcher, wish Wish, ordinary ...*Folder) (*Instant, error) {
	var folders []*Folder
	for _, f := range ordinary {
		folders = append(folders, f.withPrivate()...)
	}
	for _, f := range folders {
		f.lock.Lock()
		defer f.lock.Unlock()
		if f.thaw(); f.isFilling {
			return nil, nil
		}
	}
	time.Sleep(clockTick)
	for count := 1; count <= maxListings; count++ {
		changed, isComplete := watcher.Changes()
		isExact, err := true, error(nil)
		for _, f := range folders {
			if f.noteChanges(changed, isComplete && count == 1); err == nil {
				f.frozen, err = f.listAndHold(wish)
			}
		}
		exact := folders
		if count == maxListings { // A busy temporary folder must not prevent the snapshot.
			exact = ordinary
		}
		if err == nil && watcher.IsBlind() {
			isExact = !slices.ContainsFunc(exact, func(f *Folder) bool { return f.differsFrom(f.frozen, wish) })
		} else if err == nil {
			isExact = catchUp(watcher, exact)
		}
		for _, f := range folders {
			if !slices.Contains(exact, f) {
				f.written = nil
			}
		}
		// A result must not depend on programs that a command has left in the background.
		if err == nil && (isExact || wish.Ended && count == maxListings) {
			for _, f := range folders {
				watcher.NoteEmpty(f.frozen.emptyFiles())
			}
			return describe(ordinary, wish, watcher.IsBlind()), nil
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
func catchUp(watcher *activity.Watcher, folders []*Folder) (isExact bool) {
	patches := make([]map[location]*listing, len(folders))
	for at := range patches {
		patches[at] = map[location]*listing{}
	}
	for range maxRounds {
		changed, isComplete := watcher.Changes()
		isChanged := func(f *Folder) bool { return f.isListed() && len(f.locate(changed)) > 0 }
		if isExact = isComplete && !slices.ContainsFunc(folders, isChanged); isExact || !isComplete {
			break
		}
		for at, f := range folders {
			if !f.isListed() {
				continue
			}
			f.noteChanges(changed, true)
			for entry := range f.locate(changed) {
				patches[at][entry].release()
				patch := f.frozen.revisit(entry)
				patch.hold(patch.Files[:min(len(patch.Files), max(0, mostHeld-len(patches[at])))], f.Spare)
				patches[at][entry] = patch
			}
		}
	}
	for at, f := range folders {
		f.frozen.apply(patches[at])
	}
	return isExact
}

// isListed is false for an Area until the command begins.
func (f *Folder) isListed() bool {
	return f.area == nil || !f.filled.IsZero() && len(f.frozen.sources) > 0
}

// differsFrom lists the folder again. Files that are open for writing may have grown.
func (f *Folder) differsFrom(before *listing, wish Wish) bool {
	f.written = nil
	now, err := f.list(wish)
	if err != nil {
		return true
	}
	defer now.close()
	isSame := func(old, current *treeFile) bool {
		return old.Path == current.Path && (old.isOpen || old.listed == current.listed)
	}
	return !slices.EqualFunc(before.Files, now.Files, isSame) || !slices.Equal(before.Links, now.Links) || !maps.Equal(before.filled, now.filled)
}

func describe(folders []*Folder, wish Wish, isBlind bool) *Instant {
	instant := &Instant{IsQuiet: true}
	for _, f := range folders {
		hash := sha256.New()
		for _, file := range f.frozen.Files {
			fmt.Fprintln(hash, file.location(), file.listed, file.Mode, file.variant)
			isRecent := time.Since(time.UnixMilli(file.MTime)).Abs() < quietAfter
			if isBlind && (file.isOpen && file.Size >= ownParts || !file.isOpen && isRecent) {
				instant.IsQuiet = false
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
		if f.work != "" && wish.Ended {
			// The last snapshot adds these, so it must not pass for the one before.
			if links := len(f.frozen.Links) + len(f.frozen.outside); links+len(wish.LeftBehind) > 0 {
				fmt.Fprintln(hash, links, wish.LeftBehind)
				isEmpty = false
			}
		}
		instant.IsEmpty = append(instant.IsEmpty, isEmpty)
		instant.States = append(instant.States, hex.EncodeToString(hash.Sum(nil)))
	}
	return instant
}

// Thaw releases the files that Freeze holds.
func (f *Folder) Thaw() {
	for _, one := range f.withPrivate() {
		one.lock.Lock()
		one.thaw()
		one.lock.Unlock()
	}
}

func (f *Folder) thaw() {
	if f.frozen != nil {
		f.frozen.close()
		f.frozen = nil
	}
}
