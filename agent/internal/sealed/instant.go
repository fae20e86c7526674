package sealed

import (
	"crypto/sha256"
	"maps"
	"os"
	"slices"
	"time"

	"dekuper.io/agent/internal/activity"
)

// A search gives up on files that keep changing once it has used both this many rounds and this much time.
const (
	minCatchUpRounds = 20
	minCatchUpTime   = 250 * time.Millisecond
)

// search is one attempt to list and hold several folders at a single instant.
type search struct {
	watcher  *activity.Watcher
	options  Wish
	folders  []*Folder
	isPaused bool

	holder *holder
	// listings and unsentBytes have one element per folder.
	listings    []*listing
	unsentBytes []int64
}

// run lists the files and holds them. It then does the same for the files that have changed in the meantime,
// until a round finds no changes. isConsistent is false if the listings may not show a single instant.
func (s *search) run() (isConsistent bool, err error) {
	s.holder = newHolder(s.folders[0].Spare, s.options)
	s.holder.isPaused = s.isPaused
	defer s.holder.close()
	mapped := s.statMappedFiles()
	changed, isComplete := s.watcher.Changes()
	for _, f := range s.folders {
		f.Capturer.recordChanges(changed, isComplete)
		for path := range mapped {
			f.Capturer.recordChanges(map[string]bool{path: true}, true)
		}
	}
	for _, f := range s.folders {
		listed, err := f.Capturer.list(s.options)
		if err != nil {
			return false, err
		}
		s.listings = append(s.listings, listed)
		s.unsentBytes = append(s.unsentBytes, s.holder.holdUnsent(listed, f.saved.knownChunks()))
	}
	if s.options.IsCommit {
		// The node may not have kept the last snapshot, so a commit holds unchanged files too.
		for _, listed := range s.listings {
			s.holder.holdAll(listed, listed.Files, false)
		}
	}
	if s.watcher.HasUnwatchedFolders() {
		isConsistent = s.isPaused || s.matchesNewListings()
	} else {
		isConsistent = s.catchUp()
	}
	for path, version := range mapped {
		isConsistent = isConsistent && lstampOf(path) == version
	}
	isTorn := func(file *treeFile) bool { return !s.holder.verify(file) }
	for _, listed := range s.listings {
		isConsistent = isConsistent && !slices.ContainsFunc(listed.Files, isTorn)
	}
	return isConsistent, nil
}

func (s *search) close() {
	for _, listed := range s.listings {
		listed.close()
	}
}

// dropUnshared frees the local copies that the next search cannot reuse.
func (s *search) dropUnshared() {
	for _, listed := range s.listings {
		for _, held := range listed.held {
			if held.hasWriter {
				held.release()
			}
		}
	}
}

// statMappedFiles returns the versions of the folders' files that can change without an inotify event.
func (s *search) statMappedFiles() map[string]stamp {
	versions := map[string]stamp{}
	// Asking costs time for each process, and is needless if every file will be listed and read anyway.
	reliesOnEvents := func(f *Folder) bool {
		return f.Capturer.written != nil && time.Now().Before(f.Capturer.written.expiresAt) || len(f.saved.knownChunks()) > 0
	}
	if s.options.Task.MappedFiles != nil && slices.ContainsFunc(s.folders, reliesOnEvents) {
		for _, path := range s.options.Task.MappedFiles() {
			isInside := func(f *Folder) bool { return len(f.affectedEntries(map[string]bool{path: true})) > 0 }
			if slices.ContainsFunc(s.folders, isInside) {
				versions[path] = lstampOf(path)
			}
		}
	}
	return versions
}

func lstampOf(path string) stamp {
	if info, err := os.Lstat(path); err == nil {
		return stampOf(info)
	}
	return stamp{}
}

// catchUp patches the listings with the changes that the watcher reports. It returns true once a round passes
// without changes.
func (s *search) catchUp() (isConsistent bool) {
	patches := make([]map[location]*listing, len(s.folders))
	for i := range patches {
		patches[i] = map[location]*listing{}
	}
	isComplete := true
	for round, startedAt := 0, time.Now(); isComplete && !isConsistent; round++ {
		if round >= minCatchUpRounds && time.Since(startedAt) > minCatchUpTime {
			break
		}
		var changed map[string]bool
		changed, isComplete = s.watcher.Changes()
		isConsistent = isComplete
		for i, f := range s.folders {
			f.Capturer.recordChanges(changed, isComplete)
			// The home and temporary folders are not covered until the command starts.
			if !isComplete || f.area != nil && (f.filled.IsZero() || len(s.listings[i].sources) == 0) {
				continue
			}
			for entry := range f.affectedEntries(changed) {
				isConsistent = false
				s.holder.forget(patches[i][entry])
				patch := s.listings[i].relistEntry(entry)
				s.holder.holdAll(patch, patch.Files, true)
				patches[i][entry] = patch
			}
		}
	}
	for i, listed := range s.listings {
		listed.applyPatches(patches[i])
	}
	for i, f := range s.folders {
		if len(patches[i]) > 0 && isConsistent {
			// Small files share chunks, so a change can make the snapshot read unchanged files too.
			s.unsentBytes[i] = s.holder.holdUnsent(s.listings[i], f.saved.knownChunks())
			isConsistent = s.hardLinksAgree(patches[i])
		}
	}
	return isConsistent
}

// hardLinksAgree reports whether all names of each patched file show the same version. inotify reports a write
// only for the name that the writer has opened.
func (s *search) hardLinksAgree(patches map[location]*listing) bool {
	versions := map[fileID]stamp{}
	for patch := range maps.Values(patches) {
		for _, file := range patch.Files {
			versions[file.listed.fileID] = file.listed
		}
	}
	isOutdated := func(file *treeFile) bool {
		version, isPatched := versions[file.listed.fileID]
		return isPatched && version != file.listed
	}
	return !slices.ContainsFunc(s.listings, func(l *listing) bool { return slices.ContainsFunc(l.Files, isOutdated) })
}

// matchesNewListings stands in for catchUp where inotify is unavailable.
func (s *search) matchesNewListings() bool {
	for i, f := range s.folders {
		f.Capturer.forgetChanges()
		now, err := f.Capturer.list(s.options)
		if err != nil {
			return false
		}
		now.close()
		before := s.listings[i]
		for at, file := range before.Files[:min(len(before.Files), len(now.Files))] {
			// Another write within the same clock tick would go unnoticed.
			if file.variant != 0 && !file.isOpen {
				return false
			}
			now.Files[at].variant, now.Files[at].isOpen = file.variant, file.isOpen
		}
		if fingerprintOf(before) != fingerprintOf(now) {
			return false
		}
	}
	return true
}

func fingerprintOf(l *listing) [sha256.Size]byte {
	hash := sha256.New()
	l.writeFingerprint(hash)
	return [sha256.Size]byte(hash.Sum(nil))
}
