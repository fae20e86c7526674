package sealed

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"dekuper.io/agent/internal/activity"
)

// unwatchedQuietPeriod applies when inotify is unavailable. A file that was modified within this period
// suggests that a save is still under way.
const unwatchedQuietPeriod = 2 * time.Second

// FreezeResult summarizes the files that Freeze has captured.
type FreezeResult struct {
	// Folders has one element per folder.
	Folders []FrozenFolder
	// IsQuiet is false if inotify is unavailable and the files' metadata suggests that a save is under way.
	IsQuiet bool
	// ScratchBytes is how much scratch data has yet to be sent.
	ScratchBytes int64
	// Paused is how long the task's processes were stopped.
	Paused time.Duration
	// Problem says why a snapshot may lack some of the files, or is "".
	Problem string
}

// FrozenFolder describes one folder of a FreezeResult.
type FrozenFolder struct {
	// Fingerprint changes whenever a file in the folder does.
	Fingerprint string `json:"state"`
	IsEmpty     bool   `json:"isEmpty"`
	// Bytes is the size of the files that must fit into the snapshot.
	Bytes int64 `json:"bytes"`
}

// Freeze captures the files of several folders as they are at a single instant. The files stay protected under
// the name options.Hold until Thaw. watcher may be nil.
//
// The task keeps running, unless its files never rest. In that case Freeze tries again with the task paused.
// The result is nil if that fails too, or if a folder is still being restored.
func Freeze(watcher *activity.Watcher, options Wish, ordinary ...*Folder) (*FreezeResult, error) {
	var folders []*Folder
	for _, f := range ordinary {
		folders = append(folders, f.withScratch()...)
	}
	for _, f := range folders {
		f.lock.RLock()
		defer f.lock.RUnlock()
		f.Capturer.listLock.Lock()
		defer f.Capturer.listLock.Unlock()
		if f.Restorer.state.isUnpacking() {
			return nil, nil
		}
	}
	time.Sleep(clockTick)
	found := &search{watcher: watcher, options: options, folders: folders}
	isConsistent, err := found.run()
	var paused time.Duration
	if err == nil && !isConsistent {
		// Until the first search is closed, the second can share its leases.
		defer found.close()
		found.dropUnshared()
		pausedAt := time.Now()
		resume, isPaused := options.Task.pause()
		found = &search{watcher: watcher, options: options, folders: folders, isPaused: isPaused}
		isConsistent, err = found.run()
		resume()
		paused = time.Since(pausedAt)
	}
	// Once the command has ended, nothing may block the result.
	if err != nil || !isConsistent && !options.Ended {
		found.close()
		return nil, err
	}
	result := found.summarize()
	result.Paused = paused
	for i, f := range folders {
		watcher.NoteEmpty(found.listings[i].emptyFiles())
		f.Capturer.storeCapture(options.Hold, &capture{
			listing:    found.listings[i],
			isCommit:   options.IsCommit,
			isReusable: options.IsCommit || options.HasPeers || result.ScratchBytes > firstScratchBytes,
			hasEnded:   options.Ended,
		})
	}
	return result, nil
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

func (s *search) summarize() *FreezeResult {
	result := &FreezeResult{IsQuiet: true}
	isUnwatched := s.watcher.HasUnwatchedFolders()
	for i, f := range s.folders {
		listed := s.listings[i]
		if f.area != nil {
			result.ScratchBytes += s.unsentBytes[i]
			continue
		}
		result.Problem = cmp.Or(result.Problem, listed.problem())
		hash, folder := sha256.New(), FrozenFolder{IsEmpty: true}
		for _, file := range listed.Files {
			isRecent := time.Since(time.UnixMilli(file.MTime)).Abs() < unwatchedQuietPeriod
			isLargeAndOpen := file.isOpen && file.Size >= ownParts
			if isUnwatched && (isLargeAndOpen || !file.isOpen && isRecent) {
				result.IsQuiet = false
			}
			if !listed.isLeftover[file.location()] {
				folder.Bytes += file.room
			}
		}
		for _, part := range s.listings[i:][:1+len(f.private)] {
			part.writeFingerprint(hash)
			folder.IsEmpty = folder.IsEmpty && part.isEmpty()
		}
		found := s.options.Strays
		hasFiles := !folder.IsEmpty || slices.ContainsFunc(result.Folders, func(other FrozenFolder) bool { return !other.IsEmpty })
		// A search after the instant finds all files that were written before it. A restart from nothing needs none.
		if f.strays != nil && hasFiles && !s.options.Ended && s.options.FindStrays != nil {
			found = s.options.FindStrays()
		}
		strays := f.listStrays(found)
		strays.writeFingerprint(hash, s.options.Ended)
		folder.IsEmpty = folder.IsEmpty && strays.isEmpty()
		result.ScratchBytes += f.strays.unsentBytes(strays)
		strays.close()
		// Only the final snapshot includes symlink targets, so its fingerprint must differ from that of the previous snapshot.
		if links := len(listed.Links); f.work != "" && s.options.Ended && links > 0 {
			fmt.Fprintln(hash, links)
			folder.IsEmpty = false
		}
		folder.Fingerprint = hex.EncodeToString(hash.Sum(nil))
		result.Folders = append(result.Folders, folder)
	}
	return result
}

// problem describes the first entry that the listing cannot preserve, or returns "".
func (l *listing) problem() string {
	for _, file := range l.Files {
		if file.unreadable {
			return fmt.Sprintf("%q is not readable", file.Path)
		}
		if file.held != nil && file.held.check() != nil {
			return fmt.Sprintf("%q cannot be preserved: %v", file.Path, file.held.check())
		}
	}
	for _, entry := range l.Skipped {
		switch entry.Reason {
		case unreadable:
			return fmt.Sprintf("%q is not readable", entry.Path)
		case tooLarge:
			return fmt.Sprintf("a snapshot holds at most %d files", maxEntries)
		}
	}
	return ""
}
