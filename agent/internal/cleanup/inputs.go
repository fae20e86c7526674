package cleanup

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// RestoreInputs deletes what a job has added to the working folder dir. uploaded has the job's inputs, whose changes
// the next job's replace. The downloads, which are paths below dir, are unpacked only once for a pod, so it returns
// Spoiled if one has changed after the given time.
func RestoreInputs(dir string, uploaded map[string]bool, downloads []string, since time.Time) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return Spoiled(path)
		}
		name, _ := filepath.Rel(dir, path)
		_, isUploaded := uploaded[name]
		switch {
		case slices.ContainsFunc(downloads, func(place string) bool { return isWithin(name, place) }):
			if info, err := entry.Info(); err != nil || changedAt(info).After(since) {
				return Spoiled(path)
			}
		case name == "." || isUploaded:
		case slices.ContainsFunc(downloads, func(place string) bool { return isWithin(place, name) }):
		default:
			if err := Remove(path); err != nil || !entry.IsDir() {
				return err
			}
			return filepath.SkipDir
		}
		return nil
	})
}

func isWithin(path, folder string) bool { return strings.HasPrefix(path+"/", folder+"/") }
