package serve

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/task"
)

// mostNamed is how many half-written files the log names.
const mostNamed = 10

// wish describes the command's state for a look at its files.
func (s *server) wish() (sealed.Wish, task.State) {
	state, _ := s.Now()
	return sealed.Wish{
		Ended: state.Phase == task.Ended, HasSucceeded: state.HasSucceeded(), Writing: s.Writing, WithLeftovers: !state.IsQuickTry(time.Now()),
	}, state
}

// freeze holds the checkpoint folder's files for the next snapshot, and describes them.
func (s *server) freeze(w http.ResponseWriter, _ *http.Request) error {
	wish, state := s.wish()
	moment, err := s.folders["checkpoint"].Freeze(wish)
	if err != nil {
		return err
	}
	if wish.Ended {
		s.tellHeldBack(state.Attempt, moment.HeldBack)
	}
	return json.NewEncoder(w).Encode(moment)
}

// thaw lets go of frozen files. With `isTorn`, the log says that the command's last save does not count.
func (s *server) thaw(_ http.ResponseWriter, r *http.Request) error {
	var order struct{ IsTorn bool }
	if err := readJSON(r, &order); err != nil {
		return err
	}
	s.folders["checkpoint"].Thaw()
	if state, _ := s.Now(); order.IsTorn {
		s.warnOnce(fmt.Sprint(state.Attempt, "torn"),
			"The last save in CHECKPOINT_DIR was unfinished when the command ended. The checkpoint is the last whole one that was copied.")
	}
	return nil
}

func (s *server) tellHeldBack(attempt int, folders []sealed.HeldBack) {
	for _, folder := range folders[:min(len(folders), mostNamed)] {
		s.warnOnce(fmt.Sprint(attempt, "held ", folder.Path), "%s is unfinished: %s. It is held back from the next start.", folder.Path, folder.Why)
	}
}

func (s *server) snapshot(w http.ResponseWriter, r *http.Request) error {
	var order struct {
		Folder, Stamp  string
		MaxBytes       int64
		Have, HeldBack []string
		IsFrozen       bool
	}
	if err := readJSON(r, &order); err != nil {
		return err
	}
	s.lock.Lock()
	key, folder := s.key, s.folders[order.Folder]
	kept, isVolume := s.volumes[order.Folder]
	s.lock.Unlock()
	if isVolume {
		key, folder = kept.key, kept.Folder
	}
	if folder == nil {
		return refuse(http.StatusBadRequest, "`folder` is %q; it must be output or checkpoint, or a volume that is open.", order.Folder)
	}
	if key == nil {
		return refuse(http.StatusConflict, "The agent has no key yet; `POST /open` gives it one.")
	}
	wish, state := s.wish()
	wish.MaxBytes, wish.Have, wish.IsFrozen, wish.HeldBack = order.MaxBytes, order.Have, order.IsFrozen, order.HeldBack
	wish.Stamp = order.Stamp
	wish.IsWhole = isCache(order.Folder) || order.Folder == "checkpoint"
	report, err := folder.Snapshot(r.Context(), key, w, wish)
	if err != nil {
		panic(http.ErrAbortHandler) // After the first bytes, only a broken stream can report an error.
	}
	if !isVolume {
		s.tellLosses(state, order.Folder, order.MaxBytes, report)
	} else if wish.Ended && !isCache(order.Folder) && len(report.Skipped) > 0 {
		s.warnOnce(fmt.Sprint(state.Attempt, order.Folder), "A volume cannot keep %s.",
			strings.Join(report.Skipped[:min(len(report.Skipped), mostNamed)], ", "))
	}
	return nil
}

// tellLosses says in the log what a snapshot of the output or the checkpoint lacks.
func (s *server) tellLosses(state task.State, folder string, maxBytes int64, report sealed.Report) {
	if subject := fmt.Sprint(state.Attempt, folder); report.LeftOut > 0 && folder == "output" {
		s.warnOnce(subject, "/output is larger than the %d MiB that are delivered. Its largest files are left out: %d MiB. Raise `output.maxSize`.",
			maxBytes>>20, (report.LeftOut+1<<20-1)>>20)
	} else if report.LeftOut > 0 {
		s.warnOnce(subject, "/checkpoint is larger than %d MiB, so the checkpoint before it stays. Raise `resources.storage`.", maxBytes>>20)
	}
	if state.Phase != task.Ended {
		return
	}
	s.tellHeldBack(state.Attempt, report.HeldBack)
	for _, path := range report.HalfWritten[:min(len(report.HalfWritten), mostNamed)] {
		s.warnOnce(fmt.Sprint(state.Attempt, folder, "/", path),
			"%s was half-written when the command ended. The %s keeps its last whole copy.", path, folder)
	}
}

// warnOnce writes a line into the log, unless there has been one about this subject.
func (s *server) warnOnce(subject, format string, values ...any) {
	s.lock.Lock()
	defer s.lock.Unlock()
	if !s.warned[subject] {
		s.warned[subject] = true
		fmt.Fprintf(s.log, "dekuper: "+format+"\n", values...)
	}
}
