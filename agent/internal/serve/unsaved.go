package serve

import (
	"fmt"
	"strings"
	"time"

	"dekuper.io/agent/internal/task"
	"dekuper.io/agent/internal/unsaved"
)

const (
	// The pause between two searches doubles from the first value up to the second, or to this many times a search's duration.
	initialSearchInterval, maxSearchInterval, searchIntervalFactor = 15 * time.Second, time.Minute, 1000
)

// watchUnsaved names the files that will not come back while the user can still act. A search walks the whole image, so it
// waits until the machine's disk has filled.
func (s *server) watchUnsaved(attempt int) {
	used := task.UsedBytes(s.root.Output())
	for interval := initialSearchInterval; ; {
		time.Sleep(interval)
		if state, _ := s.Now(); state.Attempt != attempt || state.Phase != task.Running {
			return
		}
		now, startedAt := task.UsedBytes(s.root.Output()), time.Now()
		if used = min(used, now); now-used >= unsaved.MinReportedBytes {
			s.reportUnsaved(false)
			used, interval = now, min(2*interval, max(maxSearchInterval, searchIntervalFactor*time.Since(startedAt)))
		}
	}
}

// reportUnsaved tells the log once about each such place, and keeps them for the last snapshot.
func (s *server) reportUnsaved(hasEnded bool) {
	since := s.folders["output"].CommandStartedAt()
	if since == nil {
		return
	}
	findings, err := s.main.FindUnsaved(unsaved.Search{Since: *since, HasEnded: hasEnded})
	if err != nil {
		return
	}
	var paths []string
	for _, finding := range findings {
		path := strings.TrimPrefix(finding.Path, strings.TrimSuffix(string(s.root), "/"))
		paths = append(paths, path)
		s.warnOnce(fmt.Sprint(since, path), "The command wrote %q (%.1f MiB), which does not come back. To keep it, save to /output.",
			path, max(0.1, float64(finding.Bytes)/(1<<20)))
	}
	s.saves.Lock()
	defer s.saves.Unlock()
	s.saves.unsavedPaths = paths
}
