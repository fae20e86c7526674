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
const taskFolders = ""

// saves is what the server knows about the newest attempt's saves.
type saves struct {
	sync.Mutex
	watchers  map[string]*activity.Watcher
	isInSetup bool
	isEnding  bool
	// commits has a channel for each program that waits. The first `held` of them asked before the last freeze.
	commits []chan struct{}
	held    int
}

func (s *server) watcher(name string) *activity.Watcher {
	s.saves.Lock()
	defer s.saves.Unlock()
	return s.saves.watchers[name]
}

// beginAttempt is called just before a command starts.
func (s *server) beginAttempt(order task.Order) {
	watchers := map[string]*activity.Watcher{}
	watch := func(name string, folder *sealed.Folder, onSave func(), roots ...string) {
		options := activity.Options{Roots: roots, Skips: folder.Skips, OnSave: onSave, PrintedAt: s.log.WrittenAt}
		watchers[name] = activity.Watch(options, s.watcher(name))
	}
	watch(taskFolders, s.folders["output"], func() { s.SetSaved(true) }, s.root.Checkpoint(), s.root.Output(), s.root.Input())
	s.lock.Lock()
	for name, kept := range s.volumes {
		if !isCache(name) {
			watch(name, kept.Folder, func() {}, s.root.Volume(name))
		}
	}
	s.lock.Unlock()
	if order.Notice != "" {
		fmt.Fprintf(s.log, "dekuper: %s\n", order.Notice)
	}
	s.saves.Lock()
	defer s.saves.Unlock()
	s.releaseCommits(len(s.saves.commits))
	s.saves.watchers, s.saves.isEnding = watchers, false
	if s.saves.isInSetup = order.Env[userland.SetupScript] != ""; !s.saves.isInSetup {
		s.folders["output"].CommandBegins()
	}
}

// beforeTerm is called just before a command gets SIGTERM. From then on no commit waits, because a snapshot follows the end.
func (s *server) beforeTerm() {
	s.saves.Lock()
	defer s.saves.Unlock()
	s.saves.isEnding = true
	for _, watcher := range s.saves.watchers {
		watcher.Terminate()
	}
	s.releaseCommits(len(s.saves.commits))
}

// releaseCommits lets the programs continue that have waited longest. The caller holds the lock.
func (s *server) releaseCommits(count int) {
	for _, waiting := range s.saves.commits[:count] {
		close(waiting)
	}
	s.saves.commits, s.saves.held = s.saves.commits[count:], 0
	s.SetCommitting(len(s.saves.commits) > 0)
}

// answerProgram handles a request of package commit.
func (s *server) answerProgram(request string) error {
	watcher := s.watcher(taskFolders)
	if watcher == nil {
		return task.ErrNotStarted
	}
	switch request {
	case commit.Begin:
		s.saves.Lock()
		defer s.saves.Unlock()
		if s.saves.isInSetup {
			s.saves.isInSetup = false
			watcher.Begin()
			s.folders["output"].CommandBegins()
		}
	case commit.Saved:
		watcher.Settle(false)
	case commit.Hold:
		watcher.Settle(true)
		return s.awaitCommit()
	default:
		return fmt.Errorf("the pod agent does not know the request %q", request)
	}
	return nil
}

func (s *server) awaitCommit() error {
	done := make(chan struct{})
	s.saves.Lock()
	isEnding, isInSetup := s.saves.isEnding, s.saves.isInSetup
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
	if s.saves.commits = append(s.saves.commits, done); s.saves.isEnding {
		s.releaseCommits(len(s.saves.commits))
	}
	s.SetCommitting(len(s.saves.commits) > 0)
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
