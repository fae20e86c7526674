package serve

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"dekuper.io/agent/internal/sealed"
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

	maxUnsavedWarnings = 20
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

// reportUnsaved looks for unsaved files, and warns about those that are at risk. After the command's end, it remembers
// them for the final snapshot.
func (s *server) reportUnsaved(hasEnded bool) {
	since := s.folders["output"].CommandStartedAt()
	if since == nil {
		return
	}
	search := unsaved.Search{Since: *since, HasEnded: hasEnded, InVolumes: s.hasUnsavedVolume()}
	findings, err := s.main.FindUnsaved(search)
	if err != nil {
		return
	}
	inPod := func(path string) string {
		return cmp.Or(strings.TrimPrefix(path, strings.TrimSuffix(string(s.root), "/")), "/")
	}
	strays := sealed.Strays{Dir: s.main.RootDir, FoundAt: time.Now()}
	for at, finding := range findings {
		group := sealed.StrayGroup{Path: inPod(finding.Path), Omitted: finding.Omitted}
		for _, file := range finding.Files {
			group.Files = append(group.Files, inPod(file))
		}
		strays.Groups = append(strays.Groups, group)
		if at < maxUnsavedWarnings && (group.Omitted != "" || !hasEnded) {
			s.warnOnce(fmt.Sprint(since, group.Path), "The command wrote %q (%s), %s", group.Path, finding.Size(), fateOf(group))
		}
	}
	if hasEnded {
		s.saves.Lock()
		defer s.saves.Unlock()
		s.saves.strays = strays
	}
}

func fateOf(group sealed.StrayGroup) string {
	switch group.Omitted {
	case "":
		return "which a restart would lose. To keep it, save to /output."
	case sealed.StrayIsInVolume:
		return "but a volume keeps only what the first worker writes."
	}
	return "which does not come back. To keep it, save to /output."
}

// hasUnsavedVolume reports whether this worker has only a copy of a volume that another worker saves.
func (s *server) hasUnsavedVolume() bool {
	s.lock.Lock()
	defer s.lock.Unlock()
	for name, volume := range s.volumes {
		if !isCache(name) && !volume.isSavedByNode {
			return true
		}
	}
	return false
}
