package sealed

import (
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

// Strays are the files that a command has written outside the saved folders. A search finds them, and snapshots
// include them as scratch data, beside the home and temporary folders. Unlike those, they are not held: a snapshot
// reads them as they are by then, and a rollback leaves them alone.
type Strays struct {
	Groups []StrayGroup
	// VolumeKeys is set at the worker whose volumes are saved, if there are others: see volumePaths.
	VolumeKeys []uint32
}

// StrayGroup has the stray files below one path. All paths are absolute, as the task sees them.
type StrayGroup struct {
	Path  string
	Files []string
	// Omitted is the reason why the result only names Path, or "".
	Omitted string
}

// These are the reasons for StrayGroup.Omitted.
const (
	StrayIsNoResult   = leftBehind
	StrayIsCrowded    = tooManyFiles
	StrayIsInVolume   = otherWorker
	StrayIsUnsearched = searchCut
)

// MaxStrayFiles limits the files of all groups.
const MaxStrayFiles = maxPrivateFiles

// strayArea names the Area of the stray files, whose paths start at the container's root.
const strayArea = "other"

// strayFolder is the Folder through which an output sends and restores stray files. The output's lock guards it.
type strayFolder struct {
	*Folder
	// staged has the restored files that wait in stagingDir for the command's start, and placed those that have left it.
	staged, placed []string
	// missing has files that an earlier pod wrote, and that this pod did not get.
	missing []string
	// hasProgress is true if the restored output has a file from which a script may resume.
	hasProgress bool
}

// AddStrays makes the output's snapshots include stray files. rootDir is the path through which the agent reaches the
// root of the task's container.
func (f *Folder) AddStrays(rootDir string) {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.strays = &strayFolder{Folder: assemble(&Folder{area: &Area{Name: strayArea, Dir: rootDir, Place: "/"}, Spare: f.Spare})}
}

// strayListing is what a snapshot has to say about stray files.
type strayListing struct {
	*listing
	// missing has those of strayFolder.missing that the command has not written again.
	missing []string
	volumes *volumePaths
}

// listStrays lists the files of a search, and the restored ones, which a search may take for part of the image.
func (f *Folder) listStrays(found Strays) strayListing {
	listed, excluded := strayListing{listing: &listing{}}, f.excluded.Load()
	if f.strays == nil {
		return listed
	}
	names := slices.Clone(f.strays.placed)
	for _, group := range found.Groups {
		if group.Omitted == "" {
			for _, file := range group.Files {
				names = append(names, strings.TrimPrefix(file, "/"))
			}
		} else if !excluded.hasStray(group.Path, true) {
			listed.skip(group.Path, group.Omitted)
		}
	}
	listed.volumes = volumePathsOf(found, excluded)
	if len(f.strays.staged) > 0 {
		listed.addStrays(f.strays.stagingDir(), f.strays.staged, excluded)
	} else {
		listed.addStrays(f.strays.area.Dir, names, excluded)
	}
	listed.missing = slices.DeleteFunc(slices.Clone(f.strays.missing), func(name string) bool {
		_, err := os.Lstat(path.Join(f.strays.area.Dir, name))
		return err == nil || excluded.hasStray("/"+name, false)
	})
	return listed
}

// addStrays lists the files with these names below dir, if they still exist.
func (l *listing) addStrays(dir string, names []string, excluded *exclusions) {
	root, err := os.OpenRoot(dir)
	if err == nil {
		l.sources = append(l.sources, source{root: root})
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if excluded.hasStray("/"+name, false) {
			continue
		} else if root == nil {
			l.skip(name, unreadable)
		} else if info, err := root.Lstat(name); err == nil && info.Mode().IsRegular() {
			l.Files = append(l.Files, fileOf(root, location{name, true}, info))
		} else if err != nil && !isAbsent(err) {
			l.skip(name, unreadable)
		}
	}
}

func (l strayListing) isEmpty() bool {
	return l.listing.isEmpty() && len(l.missing) == 0 && l.volumes == nil
}

// writeFingerprint writes nothing if there are no stray files. Missing ones become a loss when the command ends.
func (l strayListing) writeFingerprint(w io.Writer, hasEnded bool) {
	if !l.isEmpty() {
		l.listing.writeFingerprint(w)
		_, _ = w.Write(encode([]any{l.missing, l.volumes, hasEnded && len(l.missing) > 0}))
	}
}

// unsentBytes returns how much of the files the next snapshot must read.
func (s *strayFolder) unsentBytes(listed strayListing) (bytes int64) {
	if s == nil {
		return 0
	}
	known := s.saved.knownChunks()
	for _, piece := range unsentPieces(listed.Files, func(id identity) bool { return known[id].name != "" }) {
		bytes += piece.length
	}
	return bytes
}

// oldestStrays returns the oldest file of each group. Among those that a snapshot omits, that file shows whether a
// later pod has made the group again, as with a download, or has only added to it.
func oldestStrays(files []*treeFile) (names []string) {
	oldest := map[string]*treeFile{}
	for _, file := range files {
		if group, _ := groupOf(file.Path); oldest[group] == nil || file.MTime < oldest[group].MTime {
			oldest[group] = file
		}
	}
	for _, file := range oldest {
		names = append(names, file.Path)
	}
	return names
}

// describeIn records the files that a new pod would lack. all has the listing's files from before they were sent.
func (l strayListing) describeIn(index *tree, all []*treeFile, hasEnded bool) {
	lacking, isSent := map[string]bool{}, map[*treeFile]bool{}
	for _, file := range l.Files {
		isSent[file] = true
	}
	for _, name := range oldestStrays(slices.DeleteFunc(all, func(file *treeFile) bool { return isSent[file] })) {
		lacking[name] = true
	}
	for _, name := range l.missing {
		lacking[name] = true
		if hasEnded {
			index.skip("/"+name, earlierPod)
		}
	}
	names := slices.Sorted(maps.Keys(lacking))
	for _, name := range names[:min(len(names), maxSkipped)] {
		index.PodOnly.Missing = append(index.PodOnly.Missing, escape(name))
	}
	index.VolumePaths = l.volumes
}

// hasStray reports whether the task excludes an absolute path, or a folder above it.
func (e *exclusions) hasStray(absolute string, isFolder bool) bool {
	if e == nil || absolute == "/" {
		return false
	}
	fromRoot := &exclusions{inDir: e.inRoot}
	return fromRoot.has(location{absolute[1:], false}, isFolder) || e.hasStray(path.Dir(absolute), true)
}
