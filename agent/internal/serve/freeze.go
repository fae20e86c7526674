package serve

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"dekuper.io/agent/internal/activity"
	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/task"
)

// phaseStarting is reported to the daemon until the task's setup script has finished.
const phaseStarting activity.Phase = "starting"

// freezeRequest is the body of `POST /freeze`. Daemons up to release 0.4.0 send only the action.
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

	// The remaining fields exist only because daemons of release 0.3.0 require them.
	IsSaving   bool `json:"isSaving"`
	IsFinished bool `json:"isFinished"`
	IsRepaired bool `json:"isRepaired"`
	HasNews    bool `json:"hasNews"`
	// Numbered and HeldBack are always empty.
	Numbered struct{}  `json:"numbered"`
	HeldBack [0]string `json:"heldBack"`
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
		Strays:        s.saves.strays,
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
//   - No action, as sent by daemons of release 0.3.0, captures the checkpoint unless a save is under way.
func (s *server) freeze(w http.ResponseWriter, r *http.Request) error {
	var request freezeRequest
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil && err != io.EOF {
		return refusal{http.StatusBadRequest, err}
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
	if request.Action == "hold" || request.Action == "" && estimate.Phase != activity.Saving {
		options.Hold, options.IsCommit = request.Hold, request.IsCommit || response.IsCommitting
		s.thawExcept(request.Keep)
		held, err := s.hold(options, request.Action == "hold")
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
	response.IsSaving = response.Fingerprint == "" || estimate.Phase == activity.Saving
	response.IsFinished = estimate.Phase == activity.Finished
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
