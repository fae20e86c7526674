package sealed

import (
	"context"
	"os"
	"path"
	"strings"
	"time"
)

// Strays are the files that a command has written outside the folders that snapshots include. They are part of a
// result, beside those of the home and temporary folders, but a restart does not get them.
type Strays struct {
	// Dir is the path through which the agent reaches the root of the task's container.
	Dir    string
	Groups []StrayGroup
	// FoundAt tells one search from the next, after which the same paths may have other contents.
	FoundAt time.Time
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
	StrayIsNoResult = leftBehind
	StrayIsCrowded  = tooManyFiles
	StrayIsInVolume = otherWorker
)

// MaxStrayFiles limits the files of all groups.
const MaxStrayFiles = maxPrivateFiles

// sendStrays sends the stray files that fit beside the output, and adds them to its listing.
func (c *Capturer) sendStrays(ctx context.Context, s *snapshot, output *listing, wish Wish) error {
	if len(wish.Strays.Groups) == 0 {
		return nil
	}
	root, err := os.OpenRoot(wish.Strays.Dir)
	if err == nil {
		defer root.Close()
	}
	listed, excluded := &listing{}, c.folder.excluded.Load()
	for _, group := range wish.Strays.Groups {
		if group.Omitted != "" && !excluded.hasStray(group.Path, true) {
			output.skip(group.Path, group.Omitted)
		}
		for _, file := range group.Files {
			name := strings.TrimPrefix(file, "/")
			if excluded.hasStray(file, false) {
				continue
			} else if root == nil {
				listed.skip(name, unreadable)
			} else if info, err := root.Lstat(name); err == nil && info.Mode().IsRegular() {
				listed.Files = append(listed.Files, fileOf(root, location{name, true}, info))
			} else if err != nil && !isAbsent(err) {
				listed.skip(name, unreadable)
			}
		}
	}
	room := wish.MaxBytes - output.diskBytes()
	listed.fit(room)
	s.before, s.parts = nil, map[identity]sealedPart{}
	if err := s.sendContents(ctx, listed.Files); err != nil {
		return err
	}
	listed.fit(room) // This drops the files that turned out to be unreadable.
	(&Area{Name: "other", Place: "/"}).addTo(output, listed)
	return nil
}

// hasStray reports whether the task excludes an absolute path, or a folder above it.
func (e *exclusions) hasStray(absolute string, isFolder bool) bool {
	if e == nil || absolute == "/" {
		return false
	}
	fromRoot := &exclusions{inDir: e.inRoot}
	return fromRoot.has(location{absolute[1:], false}, isFolder) || e.hasStray(path.Dir(absolute), true)
}
