package serve

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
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
	maxKnownFolders    = 200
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

// foundStrays holds what the searches of the current attempt have found. It has its own lock, because a search runs
// while Freeze has locked the folders.
type foundStrays struct {
	lock   sync.Mutex
	latest sealed.Strays
	// isFinal is true once the search after the command's end is in latest.
	isFinal bool
	// folders is the set for unsaved.Search.Known.
	folders map[string]bool
}

func (f *foundStrays) reset() {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.latest, f.isFinal, f.folders = sealed.Strays{}, false, map[string]bool{}
}

func (f *foundStrays) get() sealed.Strays {
	f.lock.Lock()
	defer f.lock.Unlock()
	return f.latest
}

func (f *foundStrays) set(found sealed.Strays, isFinal bool) {
	f.lock.Lock()
	defer f.lock.Unlock()
	if !f.isFinal {
		f.latest, f.isFinal = found, isFinal
	}
}

// search returns the unsaved files, with one group for each finding. ok is false if no command has started, or if its
// container has died.
func (s *server) search(search unsaved.Search) (findings []unsaved.Finding, groups []sealed.StrayGroup, ok bool) {
	since := s.folders["output"].CommandStartedAt()
	if since == nil {
		return nil, nil, false
	}
	s.strays.lock.Lock()
	search.Since, search.Known = *since, slices.Collect(maps.Keys(s.strays.folders))
	s.strays.lock.Unlock()
	findings, err := s.main.FindUnsaved(search)
	inPod := func(path string) string {
		return cmp.Or(strings.TrimPrefix(path, strings.TrimSuffix(string(s.root), "/")), "/")
	}
	s.strays.lock.Lock()
	defer s.strays.lock.Unlock()
	for _, finding := range findings {
		group := sealed.StrayGroup{Path: inPod(finding.Path), Omitted: finding.Omitted}
		for _, file := range finding.Files {
			group.Files = append(group.Files, inPod(file))
			if len(s.strays.folders) < maxKnownFolders {
				s.strays.folders[filepath.Dir(file)] = true
			}
		}
		groups = append(groups, group)
	}
	return findings, groups, err == nil
}

// findStrays returns the stray files for a snapshot of the running command.
func (s *server) findStrays() sealed.Strays {
	if _, groups, ok := s.search(unsaved.Search{IsForSnapshot: true}); ok {
		isOmitted := func(group sealed.StrayGroup) bool { return group.Omitted != "" }
		s.strays.set(sealed.Strays{Groups: slices.DeleteFunc(groups, isOmitted)}, false)
	}
	return s.strays.get()
}

// reportUnsaved warns about the files that no snapshot includes. After the command's end, it remembers what it has
// found for the final snapshot.
func (s *server) reportUnsaved(hasEnded bool) {
	findings, groups, ok := s.search(unsaved.Search{HasEnded: hasEnded, InVolumes: s.hasVolume(false)})
	if !ok {
		return
	}
	since, omitted := s.folders["output"].CommandStartedAt(), 0
	for at, group := range groups {
		if group.Omitted == "" || group.Omitted == sealed.StrayIsUnsearched {
			continue
		}
		if omitted++; omitted <= maxUnsavedWarnings {
			s.warnOnce(fmt.Sprint(since, group.Path), "The command wrote %q (%s), %s", group.Path, findings[at].Size(), fateOf(group))
		}
	}
	if hasEnded {
		found := sealed.Strays{Groups: groups}
		if state, _ := s.Now(); len(state.Workers) > 1 && s.hasVolume(true) {
			found.VolumeKeys = s.main.VolumeKeys()
		}
		s.strays.set(found, true)
	}
}

func fateOf(group sealed.StrayGroup) string {
	if group.Omitted == sealed.StrayIsInVolume {
		return "but a volume keeps only what the first worker writes."
	}
	return "which does not come back. To keep it, save to /output."
}

// hasVolume reports whether this worker has a named volume that is saved, or else only a copy of one.
func (s *server) hasVolume(isSaved bool) bool {
	s.lock.Lock()
	defer s.lock.Unlock()
	for name, volume := range s.volumes {
		if !isCache(name) && volume.isSavedByNode == isSaved {
			return true
		}
	}
	return false
}
