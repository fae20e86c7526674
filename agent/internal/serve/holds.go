package serve

import (
	"maps"
	"slices"

	"dekuper.io/agent/internal/sealed"
)

// A hold is the state of the task's files at one instant, which the agent preserves until the daemon has
// copied it. Up to three exist at a time: the one being copied, the newest commit, and the next candidate.

// hold captures all saved folders. The result has no fingerprint if no instant was found.
func (s *server) hold(options sealed.Wish) (heldFiles, error) {
	s.SetSaved(false)
	watcher := s.watcher(taskWatcherKey)
	if watcher != nil && watcher.HasUnwatchedFolders() {
		options.Task.Warn("This machine has run out of inotify watches, so a snapshot may fall into the middle of a save. " +
			"Commit after each save to rule that out.")
	}
	held := heldFiles{Hold: options.Hold, isQuiet: true}
	frozen, err := sealed.Freeze(watcher, options, s.folders["checkpoint"], s.folders["output"])
	if frozen == nil {
		held.Problem = "the files kept changing, and the command could not be paused"
		return held, err
	}
	held.FrozenFolder, held.Output = frozen.Folders[0], frozen.Folders[1]
	held.ScratchBytes, held.PausedMs = frozen.ScratchBytes, frozen.Paused.Milliseconds()
	held.Problem, held.isQuiet = frozen.Problem, frozen.IsQuiet
	s.saves.Lock()
	defer s.saves.Unlock()
	s.saves.holds[held.Hold], s.saves.newestHold = held, held.Hold
	return held, nil
}

// thawExcept releases all holds except for the one that is being copied and the newest commit.
func (s *server) thawExcept(copying string) {
	var kept []string
	if copying != "" {
		kept = append(kept, copying)
	}
	s.saves.Lock()
	if s.saves.commit != nil {
		kept = append(kept, s.saves.commit.Hold)
	}
	maps.DeleteFunc(s.saves.holds, func(hold string, _ heldFiles) bool { return !slices.Contains(kept, hold) })
	s.saves.Unlock()
	for _, folder := range s.folders {
		folder.Capturer.ThawExcept(kept...)
	}
}

func (s *server) releaseHold(hold string) {
	s.saves.Lock()
	delete(s.saves.holds, hold)
	if s.saves.commit != nil && s.saves.commit.Hold == hold {
		s.saves.commit = nil
	}
	s.saves.Unlock()
	for _, folder := range s.folders {
		folder.Capturer.Thaw(hold)
	}
}
