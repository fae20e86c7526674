package serve

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"dekuper.io/agent/internal/activity"
	"dekuper.io/agent/internal/commit"
	"dekuper.io/agent/internal/incidents"
	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/task"
	"dekuper.io/agent/internal/userland"
)

// taskWatcherKey is the key in saves.watchers for the watcher of the working folder, /output and
// CHECKPOINT_DIR. Each named volume has a separate watcher, keyed by the volume's name.
const taskWatcherKey = ""

// saves tracks the file watchers and pending commits of the current attempt. A commit is a program's request
// for a snapshot (see package commit).
type saves struct {
	sync.Mutex
	watchers      map[string]*activity.Watcher
	attempt       int
	isInSetup     bool
	isTerminating bool
	// pendingCommits holds one channel per program that is blocked in a commit, oldest first.
	pendingCommits []chan error
	// frozenCommitCount is how many of pendingCommits were requested before the files were last captured.
	// Only these commits are unblocked when the daemon confirms the capture.
	frozenCommitCount int
	// holds describes the captured files, by the name of their hold.
	holds map[string]heldFiles
	// commit is the hold of the newest commit that has returned, or nil once that hold is thawed.
	commit *heldFiles
	// newestHold names the last hold that was taken, and copying the last one that the daemon began to copy.
	newestHold, copying string
}

func (s *server) watcher(name string) *activity.Watcher {
	s.saves.Lock()
	defer s.saves.Unlock()
	return s.saves.watchers[name]
}

// beginAttempt starts new file watchers and resets the commit state. It is called just before a command
// starts.
func (s *server) beginAttempt(order task.Order) error {
	s.stopSharing()
	watchers := map[string]*activity.Watcher{}
	watch := func(name string, folder *sealed.Folder, options activity.Options) {
		options.IsExcluded = folder.Excludes
		options.IsFileExcluded = folder.ExcludesFile
		options.PrintedAt = s.log.WrittenAt
		watchers[name] = activity.Watch(options, s.watcher(name))
	}
	s.addPrivate()
	s.folders["output"].Exclude(order.Exclude)
	roots := []string{s.root.Checkpoint(), s.root.Output(), s.root.Input()}
	private := map[string]string{}
	for _, area := range s.main.Private {
		roots = append(roots, area.Dir)
		private[area.Name] = area.Dir
	}
	isInSetup := order.Env[userland.SetupScript] != ""
	s.SetInSetup(isInSetup)
	if !isInSetup {
		if err := s.onCommandStart(order.Attempt); err != nil {
			return err
		}
	}
	watch(taskWatcherKey, s.folders["output"], activity.Options{
		Roots:      roots,
		Checkpoint: s.root.Checkpoint(),
		Home:       private["home"],
		Temporary:  private["tmp"],
		OnSave:     func() { s.SetSaved(true) },
	})
	s.lock.Lock()
	for name, volume := range s.volumes {
		if !isCache(name) {
			watch(name, volume.Folder, activity.Options{Roots: []string{s.root.Volume(name)}, OnSave: func() {}})
		}
	}
	s.lock.Unlock()
	if order.Notice != "" {
		fmt.Fprintf(s.log, "dekuper: %s\n", order.Notice)
	}
	for _, warning := range s.folders["output"].Restorer.TakeRestoreWarnings() {
		fmt.Fprintf(s.log, "dekuper: %s\n", warning)
	}
	for _, folder := range s.folders {
		folder.Capturer.ThawExcept()
	}
	s.saves.Lock()
	defer s.saves.Unlock()
	s.releaseCommits(len(s.saves.pendingCommits), errEnded)
	s.saves.holds, s.saves.commit = map[string]heldFiles{}, nil
	s.saves.watchers, s.saves.isTerminating = watchers, false
	s.saves.attempt = order.Attempt
	s.saves.isInSetup = isInSetup
	s.strays.reset()
	return nil
}

// onCommandStart puts the restored files in place, and starts looking for unsaved files. It is called
// when the task's setup script has finished.
func (s *server) onCommandStart(attempt int) error {
	if err := s.folders["output"].Restorer.RecordCommandStart(); errors.As(err, &sealed.PrivateError{}) {
		fmt.Fprintf(s.log, "dekuper: Not all files of the home and temporary folders were restored: %v\n", err)
	} else if err != nil {
		return err
	}
	checkpoint, _ := os.ReadDir(s.root.Checkpoint())
	if err := s.folders["output"].Restorer.PlaceStrays(len(checkpoint) > 0); err != nil {
		fmt.Fprintf(s.log, "dekuper: Not all files outside /output were restored: %v\n", err)
	}
	go s.watchUnsaved(attempt)
	return nil
}

// beforeTerm is called just before the command is sent SIGTERM. From then on commits do not wait for the
// daemon, which takes its next snapshot only after the command exits.
func (s *server) beforeTerm() {
	s.saves.Lock()
	defer s.saves.Unlock()
	s.saves.isTerminating = true
	for _, watcher := range s.saves.watchers {
		watcher.RecordSigterm()
	}
	s.releaseCommits(len(s.saves.pendingCommits), errTerminating)
}

// beforeWarning is called just before the command gets its own signal ahead of the time limit. The command may
// save and go on, so commits work as before.
func (s *server) beforeWarning() {
	s.saves.Lock()
	defer s.saves.Unlock()
	for _, watcher := range s.saves.watchers {
		watcher.RecordSigterm()
	}
}

// answerProgram handles a request that one of the task's programs sent over the commit socket.
func (s *server) answerProgram(request string) error {
	watcher := s.watcher(taskWatcherKey)
	if watcher == nil {
		return task.ErrNotStarted
	}
	switch verb, rest, _ := strings.Cut(request, " "); verb {
	case commit.NotRun:
		if reason, program, _ := strings.Cut(rest, " "); reason == incidents.Unsupported || reason == incidents.Failed {
			s.ShellErrors.Add(reason, program)
		}
	case commit.Begin:
		s.saves.Lock()
		defer s.saves.Unlock()
		if s.saves.isInSetup {
			s.EndSetup()
			if err := s.onCommandStart(s.saves.attempt); err != nil {
				return err
			}
			s.saves.isInSetup = false
			watcher.ForgetSetupWrites()
			s.BeginCommand()
			s.SetInSetup(false)
		}
	case commit.Saved:
		watcher.ConfirmSave(false)
	case commit.Hold:
		watcher.ConfirmSave(true)
		return s.awaitCommit()
	default:
		return fmt.Errorf("the pod agent does not know the request %q", request)
	}
	return nil
}
