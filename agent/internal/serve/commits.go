package serve

import (
	"crypto/rand"
	"errors"
	"fmt"

	"dekuper.io/agent/internal/task"
)

var (
	errEnded = errors.New("the task's command has ended, so nothing can be committed")
	// errTerminating tells a waiting commit that the daemon will not answer.
	errTerminating = errors.New("the task's command is being stopped")
)

func commitError(problem string) error {
	if problem == "" {
		return nil
	}
	return fmt.Errorf("the commit cannot be kept: %s", problem)
}

// awaitCommit blocks until the files of all workers are held, or until the command ends.
func (s *server) awaitCommit() error {
	s.saves.Lock()
	isInSetup, isTerminating := s.saves.isInSetup, s.saves.isTerminating
	s.saves.Unlock()
	if isInSetup {
		return nil
	}
	if isTerminating {
		return s.commitAlone()
	}
	// A command can request a commit before the agent has recorded that the command started. Taking s.Turn
	// waits until the start is recorded.
	s.Turn.Lock()
	done := make(chan error, 1)
	s.Turn.Unlock()
	s.saves.Lock()
	s.saves.pendingCommits = append(s.saves.pendingCommits, done)
	if s.saves.isTerminating {
		s.releaseCommits(len(s.saves.pendingCommits), errTerminating)
	}
	s.SetCommitting(len(s.saves.pendingCommits) > 0)
	s.saves.Unlock()
	for {
		changed := s.News.Wait()
		if state, _ := s.Now(); state.Phase != task.Running {
			return errEnded
		}
		select {
		case err := <-done:
			if errors.Is(err, errTerminating) {
				return s.commitAlone()
			}
			return err
		case <-changed:
		}
	}
}

// commitAlone handles a commit after SIGTERM. The daemon copies that hold if the command then ends in the
// middle of another save. Several workers cannot agree on an instant without the daemon, so they rely on the
// snapshot after their exit.
func (s *server) commitAlone() error {
	options, _, _ := s.estimateActivity(taskWatcherKey)
	if options.HasPeers {
		return nil
	}
	options.Hold, options.IsCommit = rand.Text(), true
	held, err := s.hold(options)
	if err != nil || held.Problem != "" {
		s.releaseHold(options.Hold)
		return errors.Join(err, commitError(held.Problem))
	}
	s.saves.Lock()
	copying := s.saves.copying
	s.saves.Unlock()
	s.recordCommit(held.Hold, copying)
	return nil
}

// confirmHold answers the commits that were requested before the last hold.
func (s *server) confirmHold(request freezeRequest) {
	s.saves.Lock()
	held := s.saves.holds[request.Hold]
	// After SIGTERM, commitAlone has taken over those commits, and may have recorded a newer hold.
	isSuperseded := s.saves.isTerminating && s.saves.commit != nil && request.Hold != s.saves.newestHold
	s.saves.Unlock()
	err := commitError(request.Problem)
	if err == nil {
		err = commitError(held.Problem)
	}
	if err == nil && !isSuperseded {
		s.recordCommit(request.Hold, request.Keep)
	}
	s.saves.Lock()
	defer s.saves.Unlock()
	s.releaseCommits(s.saves.frozenCommitCount, err)
}

// recordCommit makes a hold the newest commit. It releases the previous commit, unless that is being copied.
func (s *server) recordCommit(hold, copying string) {
	for _, folder := range s.folders {
		folder.Capturer.Confirm(hold)
	}
	s.saves.Lock()
	previous := s.saves.commit
	held, isHeld := s.saves.holds[hold]
	if isHeld && hold != "" {
		s.saves.commit = &held
	}
	s.saves.Unlock()
	if isHeld && previous != nil && previous.Hold != copying && previous.Hold != hold {
		s.releaseHold(previous.Hold)
	}
}

// releaseCommits answers the first count entries of pendingCommits. The caller must hold the s.saves lock.
func (s *server) releaseCommits(count int, err error) {
	for _, waiting := range s.saves.pendingCommits[:count] {
		waiting <- err
	}
	s.saves.pendingCommits = s.saves.pendingCommits[count:]
	s.saves.frozenCommitCount = 0
	s.SetCommitting(len(s.saves.pendingCommits) > 0)
}
