package serve

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"dekuper.io/agent/internal/activity"
	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/task"
)

// phaseStarting is reported to the daemon until the task's setup script has finished.
const phaseStarting activity.Phase = "starting"

// freezeRequest is the body of `POST /freeze`.
type freezeRequest struct {
	Action string
	// Hold names the captured files. Keep names an earlier hold that the daemon is still copying.
	Hold, Keep string
	// IsCommit is true if a program of any worker is waiting for a commit.
	IsCommit bool
	// Problem makes the confirmed commits fail.
	Problem string
}

// heldFiles describes a hold. The embedded FrozenFolder is the checkpoint folder.
type heldFiles struct {
	sealed.FrozenFolder
	Output       sealed.FrozenFolder `json:"output"`
	Hold         string              `json:"hold,omitempty"`
	ScratchBytes int64               `json:"scratchBytes"`
	PausedMs     int64               `json:"pausedMs"`
	Problem      string              `json:"problem,omitempty"`
	isQuiet      bool
}

// freezeResponse is the response to `POST /freeze`, which oracle/src/cluster/agents/moment.ts parses.
type freezeResponse struct {
	heldFiles
	Activity     activity.Estimate `json:"activity"`
	IsCommitting bool              `json:"isCommitting"`
	HasEnded     bool              `json:"hasEnded"`
	WriteCounts  map[string]int    `json:"saves"`
	// Commit is the newest commit that has returned, until the daemon thaws its hold.
	Commit *heldFiles `json:"commit,omitempty"`
}

// estimateActivity returns the options for a snapshot taken now, the task's state, and an estimate of whether
// a save is under way. name selects the folders to examine: it is a volume's name or taskWatcherKey.
func (s *server) estimateActivity(name string) (sealed.Wish, task.State, activity.Estimate) {
	state, _ := s.Now()
	var exit *activity.CommandExit
	if state.Phase == task.Ended {
		exit = &activity.CommandExit{
			StartedAt:       time.UnixMilli(state.StartedAt),
			EndedAt:         time.UnixMilli(state.EndedAt),
			HasSucceeded:    state.HasSucceeded(),
			IsKilled:        state.IsKilled(),
			HasExitCodeZero: state.ExitCode != nil && *state.ExitCode == 0,
			GotSigint:       state.WasInterrupted,
		}
	}
	estimate := s.watcher(name).Estimate(exit)
	s.saves.Lock()
	defer s.saves.Unlock()
	options := sealed.Wish{
		Ended:         exit != nil,
		WithLeftovers: !state.IsQuickTry(time.Now()),
		HasPeers:      len(state.Workers) > 1,
		Partial:       estimate.Partial,
		Strays:        s.strays.get(),
		FindStrays:    s.findStrays,
		Task: sealed.Task{
			Pause:       s.main.Pause,
			MappedFiles: s.main.MappedFiles,
			Warn:        func(format string, values ...any) { s.warnOnce(fmt.Sprint(state.Attempt, format), format, values...) },
		},
	}
	return options, state, estimate
}

// freeze handles `POST /freeze`, which reports whether the task is saving. The request's action adds to that:
//   - "hold" captures the checkpoint and output files for the next snapshots.
//   - "confirm" unblocks the dekuper-commit calls that were made before the last "hold".
func (s *server) freeze(w http.ResponseWriter, r *http.Request) error {
	var request freezeRequest
	if err := readJSON(r, &request); err != nil {
		return err
	}
	if request.Action == "confirm" {
		s.confirmHold(request)
	}
	s.saves.Lock()
	if request.Action == "hold" {
		s.saves.frozenCommitCount = len(s.saves.pendingCommits)
	}
	response := freezeResponse{IsCommitting: len(s.saves.pendingCommits) > 0}
	isInSetup := s.saves.isInSetup
	watcher := s.saves.watchers[taskWatcherKey]
	s.saves.Unlock()

	options, _, estimate := s.estimateActivity(taskWatcherKey)
	if request.Action == "hold" {
		options.Hold, options.IsCommit = request.Hold, request.IsCommit || response.IsCommitting
		s.thawExcept(request.Keep)
		held, err := s.hold(options)
		if err != nil {
			return err
		}
		response.heldFiles = held
		_, _, estimate = s.estimateActivity(taskWatcherKey)
		if !held.isQuiet && estimate.Phase == activity.Calm {
			estimate.Phase, estimate.QuietMs = activity.Unsure, 0
		}
	}
	s.saves.Lock()
	response.Commit = s.saves.commit
	s.saves.Unlock()
	if isInSetup && estimate.Phase != activity.Finished {
		estimate.Phase = phaseStarting
	}
	response.Activity = estimate
	response.HasEnded = options.Ended
	response.WriteCounts = watcher.WriteCounts(s.root.Checkpoint())
	return json.NewEncoder(w).Encode(response)
}

// thaw handles `POST /thaw`, which releases the frozen files. With isTorn, it also warns in the task's log
// that a save was interrupted.
func (s *server) thaw(_ http.ResponseWriter, r *http.Request) error {
	var request struct {
		Hold   string
		IsTorn bool
	}
	if err := readJSON(r, &request); err != nil {
		return err
	}
	s.releaseHold(request.Hold)
	if request.IsTorn {
		_, state, estimate := s.estimateActivity(taskWatcherKey)
		detail := ""
		if len(estimate.Partial) > 0 {
			path := estimate.Partial[0]
			for _, area := range s.main.Private {
				path = strings.Replace(path, area.Dir+"/", area.Place+"/", 1)
			}
			detail = fmt.Sprintf(
				": %s was half-written",
				strings.TrimPrefix(path, strings.TrimSuffix(string(s.root), "/")),
			)
		}
		s.warnOnce(
			fmt.Sprint(state.Attempt, "torn"),
			"The command ended in the middle of a save%s. A restart takes the last snapshot before that save.",
			detail,
		)
	}
	return nil
}
