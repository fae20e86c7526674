package serve

import (
	"fmt"
	"net/http"
	"strings"

	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/task"
)

// mostNamed is how many of a volume's files the log names.
const mostNamed = 10

func (s *server) snapshot(w http.ResponseWriter, r *http.Request) error {
	var order struct {
		Folder, Stamp   string
		MaxBytes        int64
		Have            []string
		IsFrozen, IsCut bool
	}
	if err := readJSON(r, &order); err != nil {
		return err
	}
	s.lock.Lock()
	key, folder := s.key, s.folders[order.Folder]
	kept, isVolume := s.volumes[order.Folder]
	s.lock.Unlock()
	watched := taskFolders
	if isVolume {
		key, folder, watched = kept.key, kept.Folder, order.Folder
	}
	if folder == nil {
		return refuse(http.StatusBadRequest, "`folder` is %q; it must be output or checkpoint, or a volume that is open.", order.Folder)
	}
	if key == nil {
		return refuse(http.StatusConflict, "The agent has no key yet; `POST /open` gives it one.")
	}
	wish, state, _ := s.estimate(watched)
	wish.MaxBytes, wish.Have, wish.IsFrozen, wish.IsCut = order.MaxBytes, order.Have, order.IsFrozen, order.IsCut
	wish.Stamp, wish.Watcher = order.Stamp, s.watcher(watched)
	wish.IsWhole = isCache(order.Folder) || order.Folder == "checkpoint"
	report, err := folder.Snapshot(r.Context(), key, w, wish)
	if err != nil {
		panic(http.ErrAbortHandler) // After the first bytes, only a broken stream can report an error.
	}
	if !isVolume {
		s.tellLosses(state, order.Folder, order.MaxBytes, report)
	} else if wish.Ended && !isCache(order.Folder) {
		for format, paths := range map[string][]string{
			"A volume cannot keep %s.": report.Skipped,
			"%s was half-written when the command ended. The volume keeps its last saved version.": report.HalfWritten,
		} {
			if len(paths) > 0 {
				s.warnOnce(fmt.Sprint(state.Attempt, order.Folder, format), format, strings.Join(paths[:min(len(paths), mostNamed)], ", "))
			}
		}
	}
	return nil
}

// tellLosses says in the log what a snapshot of the output or the checkpoint lacks.
func (s *server) tellLosses(state task.State, folder string, maxBytes int64, report sealed.Report) {
	if paths := report.PrivateLeftOut; len(paths) > 0 {
		s.warnOnce(fmt.Sprint(state.Attempt, "private"), "%q does not come back: it has too many files, or does not fit into `output.maxSize`.", paths[0])
	}
	if subject := fmt.Sprint(state.Attempt, folder); report.LeftOut > 0 && folder == "output" {
		s.warnOnce(subject, "/output is larger than the %d MiB that are delivered. Its largest files are left out: %d MiB. Raise `output.maxSize`.",
			maxBytes>>20, (report.LeftOut+1<<20-1)>>20)
	} else if report.LeftOut > 0 {
		s.warnOnce(subject, "/checkpoint is larger than %d MiB, so the checkpoint before it stays. Raise `resources.storage`.", maxBytes>>20)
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
