package serve

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/task"
)

// maxPathsInWarning limits how many of a volume's files one warning in the log lists.
const maxPathsInWarning = 10

// snapshot handles `POST /snapshot`, which streams a folder as encrypted chunks.
func (s *server) snapshot(w http.ResponseWriter, r *http.Request) error {
	var request struct {
		Folder, Stamp, Hold       string
		MaxBytes, ScratchBytes    int64
		Have                      []string
		IsFrozen, IsCut, IsResult bool
	}
	if err := readJSON(r, &request); err != nil {
		return err
	}
	s.lock.Lock()
	key, folder := s.key, s.folders[request.Folder]
	volume, isVolume := s.volumes[request.Folder]
	s.lock.Unlock()
	watched := taskWatcherKey
	if isVolume {
		key = volume.key
		folder = volume.Folder
		watched = request.Folder
	}
	if folder == nil {
		return refuse(
			http.StatusBadRequest,
			"`folder` is %q; it must be output or checkpoint, or a volume that is open.",
			request.Folder,
		)
	}
	if key == nil {
		return refuse(http.StatusConflict, "The agent has no key yet; `POST /open` gives it one.")
	}
	options, state, _ := s.estimateActivity(watched)
	options.MaxBytes = request.MaxBytes
	options.Have = request.Have
	options.IsFrozen = request.IsFrozen
	options.Hold = request.Hold
	options.IsResult = request.IsResult
	options.ScratchBytes = request.ScratchBytes
	if request.IsFrozen {
		s.saves.Lock()
		s.saves.copying = request.Hold
		// A script that leaves CHECKPOINT_DIR empty may keep its only save in the home or temporary folder.
		options.KeepsEarlierScratch = s.saves.holds[request.Hold].IsEmpty
		s.saves.Unlock()
	}
	options.IsCut = request.IsCut
	options.Stamp = request.Stamp
	options.Watcher = s.watcher(watched)
	options.IsWhole = isCache(request.Folder) || request.Folder == "checkpoint"
	report, err := folder.Capturer.Snapshot(r.Context(), key, w, options)
	if err != nil {
		// The status line may already be sent, so aborting the response is the only way to report the error.
		panic(http.ErrAbortHandler)
	}
	if request.ScratchBytes > 0 {
		// A fuller snapshot usually follows. If none does, the restore says what is missing.
		report.Warnings = nil
	}
	if !isVolume {
		s.warnAboutOmittedFiles(state, request.Folder, request.MaxBytes, report)
	} else if options.Ended && !isCache(request.Folder) {
		for format, paths := range map[string][]string{
			"A volume cannot keep %s.": report.Skipped,
			"%s was half-written when the command ended. The volume keeps its last saved version.": report.HalfWritten,
		} {
			if len(paths) > 0 {
				s.warnOnce(fmt.Sprint(state.Attempt, request.Folder, format), format, strings.Join(paths[:min(len(paths), maxPathsInWarning)], ", "))
			}
		}
	}
	return nil
}

// warnAboutOmittedFiles tells the user, in the task's log, what did not fit into a snapshot of the output or
// the checkpoint.
func (s *server) warnAboutOmittedFiles(state task.State, folder string, maxBytes int64, report sealed.Report) {
	if report.Discarded != "" {
		s.warnOnce(
			fmt.Sprint(state.Attempt, "discarded", time.Now().Truncate(time.Hour)),
			"A snapshot was discarded because of %s. The one before it stays.",
			report.Discarded,
		)
	}
	for reason, warning := range report.Warnings {
		s.warnOnce(fmt.Sprint(state.Attempt, reason), "%s", warning)
	}
	if subject := fmt.Sprint(state.Attempt, folder); report.LeftOut > 0 && folder == "output" {
		s.warnOnce(
			subject,
			"/output is larger than the %d MiB that are delivered. Its largest files are left out: %d MiB. Raise `output.maxSize`.",
			maxBytes>>20,
			(report.LeftOut+1<<20-1)>>20,
		)
	} else if report.LeftOut > 0 {
		s.warnOnce(subject, "/checkpoint is larger than %d MiB, so the checkpoint before it stays. Raise `resources.storage`.", maxBytes>>20)
	}
}

// warnOnce writes a warning to the task's log, at most once per subject.
func (s *server) warnOnce(subject, format string, values ...any) {
	s.lock.Lock()
	defer s.lock.Unlock()
	if !s.warned[subject] {
		s.warned[subject] = true
		fmt.Fprintf(s.log, "dekuper: "+format+"\n", values...)
	}
}
