package serve

import (
	"errors"
	"fmt"
	"sync"

	"dekuper.io/agent/internal/activity"
	"dekuper.io/agent/internal/commit"
	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/task"
	"dekuper.io/agent/internal/userland"
)

// taskFolders is the key of the watcher for the working folder, /output and CHECKPOINT_DIR. Each named volume has its own.
const taskWatcherKey = ""

// saves is what the server knows about the newest attempt's saves.
type saves struct {
	sync.Mutex
	watchers   map[string]*activity.Watcher
	attempt    int
	isInSetup  bool
	isTerminating   bool
	unsavedPaths []string // See reportUnsaved.
	// commits has a channel for each program that waits. The first `held` of them asked before the last freeze.
	pendingCommits []chan struct{}
	frozenCommitCount    int
}

func (s *server) watcher(name string) *activity.Watcher {
	s.saves.Lock()
	defer s.saves.Unlock()
	return s.saves.watchers[name]
}

// beginAttempt is called just before a command starts.
func (s *server) beginAttempt(order task.Order) {
	watchers := map[string]*activity.Watcher{}
	watch := func(name string, folder *sealed.Folder, options activity.Options) {
		options.IsExcluded, options.PrintedAt = folder.Excludes, s.log.WrittenAt
		watchers[name] = activity.Watch(options, s.watcher(name))
	}
	s.addPrivate()
	roots, private := []string{s.root.Checkpoint(), s.root.Output(), s.root.Input()}, map[string]string{}
	for _, area := range s.main.Private {
		roots, private[area.Name] = append(roots, area.Dir), area.Dir
	}
	isInSetup := order.Env[userland.SetupScript] != ""
	if !isInSetup {
		s.onCommandStart(order.Attempt)
	}
	watch(taskWatcherKey, s.folders["output"], activity.Options{
		Roots: roots, Checkpoint: s.root.Checkpoint(), Home: private["home"], Temporary: private["tmp"], OnSave: func() { s.SetSaved(true) },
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
	s.saves.Lock()
	defer s.saves.Unlock()
	s.releaseCommits(len(s.saves.pendingCommits))
	s.saves.watchers, s.saves.isTerminating = watchers, false
	s.saves.attempt, s.saves.isInSetup, s.saves.unsavedPaths = order.Attempt, isInSetup, nil
}

// commandBegins is called once the task's setup has ended.
func (s *server) onCommandStart(attempt int) {
	if err := s.folders["output"].RecordCommandStart(); err != nil {
		fmt.Fprintf(s.log, "dekuper: Not all files of the home and temporary folders were restored: %v\n", err)
	}
	go s.watchUnsaved(attempt)
}

// beforeTerm is called just before a command gets SIGTERM. From then on no commit waits, because a snapshot follows the end.
func (s *server) beforeTerm() {
	s.saves.Lock()
	defer s.saves.Unlock()
	s.saves.isTerminating = true
	for _, watcher := range s.saves.watchers {
		watcher.RecordSigterm()
	}
	s.releaseCommits(len(s.saves.pendingCommits))
}

// releaseCommits lets the programs continue that have waited longest. The caller holds the lock.
func (s *server) releaseCommits(count int) {
	for _, waiting := range s.saves.pendingCommits[:count] {
		close(waiting)
	}
	s.saves.pendingCommits, s.saves.frozenCommitCount = s.saves.pendingCommits[count:], 0
	s.SetCommitting(len(s.saves.pendingCommits) > 0)
}

// answerProgram handles a request of package commit.
func (s *server) answerProgram(request string) error {
	watcher := s.watcher(taskWatcherKey)
	if watcher == nil {
		return task.ErrNotStarted
	}
	switch request {
	case commit.Begin:
		s.saves.Lock()
		defer s.saves.Unlock()
		if s.saves.isInSetup {
			s.saves.isInSetup = false
			s.onCommandStart(s.saves.attempt)
			watcher.ForgetSetupWrites()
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

func (s *server) awaitCommit() error {
	done := make(chan struct{})
	s.saves.Lock()
	isEnding, isInSetup := s.saves.isTerminating, s.saves.isInSetup
	s.saves.Unlock()
	if isEnding || isInSetup {
		return nil
	}
	s.Turn.Lock() // A command can ask before its start is recorded.
	_, order := s.Now()
	s.Turn.Unlock()
	if !order.TakesCommits {
		return errors.New("the provider must upgrade its daemon to take commits")
	}
	s.saves.Lock()
	if s.saves.pendingCommits = append(s.saves.pendingCommits, done); s.saves.isTerminating {
		s.releaseCommits(len(s.saves.pendingCommits))
	}
	s.SetCommitting(len(s.saves.pendingCommits) > 0)
	s.saves.Unlock()
	for {
		changed := s.News.Wait()
		if state, _ := s.Now(); state.Phase != task.Running {
			return errors.New("the task's command has ended, so nothing can be committed")
		}
		select {
		case <-done:
			return nil
		case <-changed:
		}
	}
}
