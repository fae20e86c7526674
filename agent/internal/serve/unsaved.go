package serve

import (
	"fmt"
	"strings"
	"time"

	"dekuper.io/agent/internal/task"
	"dekuper.io/agent/internal/unsaved"
)

const (
	// The interval between searches for unsaved files doubles from initialSearchInterval up to
	// maxSearchInterval. If searches are slow, it grows further, up to searchIntervalFactor times a search's
	// duration.
	initialSearchInterval = 15 * time.Second
	maxSearchInterval     = time.Minute
	searchIntervalFactor  = 1000
)

// watchUnsaved periodically warns about files that no snapshot includes, so that the user finds out while the
// command is still running. Each search walks the container's whole file system, so searches happen only
// after the machine's disk usage has grown.
func (s *server) watchUnsaved(attempt int) {
	used := task.UsedBytes(s.root.Output())
	for interval := initialSearchInterval; ; {
		time.Sleep(interval)
		if state, _ := s.Now(); state.Attempt != attempt || state.Phase != task.Running {
			return
		}
		now := task.UsedBytes(s.root.Output())
		startedAt := time.Now()
		used = min(used, now)
		if now-used >= unsaved.MinReportedBytes {
			s.reportUnsaved(false)
			used = now
			interval = min(2*interval, max(maxSearchInterval, searchIntervalFactor*time.Since(startedAt)))
		}
	}
}

// reportUnsaved logs one warning for each path with unsaved files, and remembers the paths so that the final
// snapshot can list them.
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
		s.warnOnce(
			fmt.Sprint(since, path),
			"The command wrote %q (%s), which does not come back. To keep it, save to /output.",
			path,
			finding.Size(),
		)
	}
	s.saves.Lock()
	defer s.saves.Unlock()
	s.saves.unsavedPaths = paths
}
