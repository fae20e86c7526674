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

// starting is the phase until the task's setup has ended.
const starting activity.Phase = "starting"

// moment is the answer to `POST /freeze`: see oracle/src/cluster/agents/moment.ts.
type moment struct {
	Activity     activity.Estimate `json:"activity"`
	IsCommitting bool              `json:"isCommitting"`
	HasEnded     bool              `json:"hasEnded"`
	Saves        map[string]int    `json:"saves"`
	State        string            `json:"state"`
	IsEmpty      bool              `json:"isEmpty"`
	Output       heldFolder        `json:"output"`

	// A daemon of release 0.3.0 requires these.
	IsSaving   bool      `json:"isSaving"`
	IsFinished bool      `json:"isFinished"`
	IsRepaired bool      `json:"isRepaired"`
	HasNews    bool      `json:"hasNews"`
	Numbered   struct{}  `json:"numbered"`
	HeldBack   [0]string `json:"heldBack"`
}

type heldFolder struct {
	State   string `json:"state"`
	IsEmpty bool   `json:"isEmpty"`
}

// estimate judges the present instant for the task's folders or a volume.
func (s *server) estimate(name string) (sealed.Wish, task.State, activity.Estimate) {
	state, _ := s.Now()
	var end *activity.End
	if state.Phase == task.Ended {
		end = &activity.End{
			Began: time.UnixMilli(state.StartedAt), At: time.UnixMilli(state.EndedAt), HasSucceeded: state.HasSucceeded(), IsKilled: state.IsKilled(),
			IsOrderly: state.ExitCode != nil && *state.ExitCode == 0,
		}
	}
	estimate := s.watcher(name).Estimate(end)
	s.saves.Lock()
	defer s.saves.Unlock()
	wish := sealed.Wish{Ended: end != nil, WithLeftovers: !state.IsQuickTry(time.Now()), Partial: estimate.Partial, LeftBehind: s.saves.leftBehind}
	return wish, state, estimate
}

// freeze describes the task's files. The action `hold` first holds them for the next snapshots, and `confirm` lets the programs
// continue whose commits are held. A daemon of release 0.3.0 names no action, and gets the checkpoint held between two saves.
func (s *server) freeze(w http.ResponseWriter, r *http.Request) error {
	var order struct{ Action string }
	if err := json.NewDecoder(r.Body).Decode(&order); err != nil && err != io.EOF {
		return refusal{http.StatusBadRequest, err}
	}
	s.saves.Lock()
	switch order.Action {
	case "hold":
		s.saves.held = len(s.saves.commits)
	case "confirm":
		s.releaseCommits(s.saves.held)
	}
	answer, isInSetup, watcher := moment{IsCommitting: len(s.saves.commits) > 0}, s.saves.isInSetup, s.saves.watchers[taskFolders]
	s.saves.Unlock()

	wish, _, estimate := s.estimate(taskFolders)
	if order.Action == "hold" || order.Action == "" && estimate.Phase != activity.Saving {
		folders := []*sealed.Folder{s.folders["checkpoint"]}
		if order.Action == "hold" {
			folders = append(folders, s.folders["output"])
		}
		s.SetSaved(false)
		instant, err := sealed.Freeze(watcher, wish, folders...)
		if err != nil {
			return err
		}
		if _, _, estimate = s.estimate(taskFolders); instant != nil {
			answer.State, answer.IsEmpty = instant.States[0], instant.IsEmpty[0]
			answer.Output = heldFolder{instant.States[len(folders)-1], instant.IsEmpty[len(folders)-1]}
			if !instant.IsQuiet && estimate.Phase == activity.Calm {
				estimate.Phase, estimate.QuietMs = activity.Unsure, 0
			}
		}
	}
	if isInSetup && estimate.Phase != activity.Finished {
		estimate.Phase = starting
	}
	answer.Activity, answer.HasEnded, answer.Saves = estimate, wish.Ended, watcher.Counts(s.root.Checkpoint())
	answer.IsSaving, answer.IsFinished = answer.State == "" || estimate.Phase == activity.Saving, estimate.Phase == activity.Finished
	return json.NewEncoder(w).Encode(answer)
}

// thaw releases frozen files. With `isTorn`, the log says that a save was cut short.
func (s *server) thaw(_ http.ResponseWriter, r *http.Request) error {
	var order struct{ IsTorn bool }
	if err := readJSON(r, &order); err != nil {
		return err
	}
	for _, folder := range s.folders {
		folder.Thaw()
	}
	if order.IsTorn {
		_, state, estimate := s.estimate(taskFolders)
		detail := ""
		if len(estimate.Partial) > 0 {
			path := estimate.Partial[0]
			for _, area := range s.main.Private {
				path = strings.Replace(path, area.Dir+"/", area.Place+"/", 1)
			}
			detail = fmt.Sprintf(": %s was half-written", strings.TrimPrefix(path, strings.TrimSuffix(string(s.root), "/")))
		}
		s.warnOnce(fmt.Sprint(state.Attempt, "torn"), "The command ended in the middle of a save%s. A restart takes the last snapshot before that save.", detail)
	}
	return nil
}
