package sealed

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// stagingDir is where restored stray files wait until the setup script has finished. It lies in the agent's own
// folder, because the container's root may not be writable.
func (s *strayFolder) stagingDir() string { return filepath.Join(s.Spare, "strays") }

// prepareRestore returns the union into which a restore unpacks the stray files.
func (s *strayFolder) prepareRestore(trees []*tree) (*union, error) {
	return unionOf(s.area.extractEntries(trees), s.stagingDir()), os.MkdirAll(s.stagingDir(), plainFolder)
}

// finishRestore records the unpacked files, and those that the snapshot lacks.
func (s *strayFolder) finishRestore(indexes []*tree, unpacked *union) (err error) {
	s.staged, s.placed, s.missing, s.hasProgress = slices.Sorted(maps.Keys(unpacked.files)), nil, nil, false
	for name, file := range unpacked.files {
		staged := filepath.Join(s.stagingDir(), name)
		err = cmp.Or(err, os.Chmod(staged, file.rights()), os.Chtimes(staged, time.Time{}, time.UnixMilli(file.MTime)))
	}
	for _, index := range indexes {
		for _, name := range cmp.Or(index.PodOnly, &podOnly{}).Missing {
			s.missing = append(s.missing, unescape(name))
		}
		s.hasProgress = s.hasProgress || slices.ContainsFunc(index.withShadowed().Files, mayBeProgress)
	}
	return err
}

// mayBeProgress reports whether a saved file may tell a script how far it has come. An open log does not, nor does a
// program's dotfile.
func mayBeProgress(file *treeFile) bool {
	area, name := splitPrivatePrefix(file.location())
	isOwn := area == "" || area == (&Area{Name: "home"}).prefix()
	return isOwn && !file.Unfinished && !file.BySetup && !strings.HasPrefix(path.Base(name), ".")
}

// PlaceStrays puts the restored stray files where an earlier pod had them. Call it after RecordCommandStart. Those
// that cannot be placed count as missing, and the error is that of the first.
//
// A script with nothing to resume from does all its work again. It gets no stray files, because it could mistake an
// interrupted download for a complete one.
func (r *Restorer) PlaceStrays(hasCheckpoint bool) (err error) {
	r.folder.lock.Lock()
	defer r.folder.lock.Unlock()
	s := r.folder.strays
	if s == nil {
		return nil
	}
	if !hasCheckpoint && !s.hasProgress {
		s.staged, s.missing = nil, nil
	}
	for _, name := range s.staged {
		if failure := s.place(name); failure != nil {
			s.missing, err = append(s.missing, name), cmp.Or(err, failure)
		} else {
			s.placed = append(s.placed, name)
		}
	}
	s.staged, s.hasProgress = nil, true
	return cmp.Or(err, os.RemoveAll(s.stagingDir()))
}

// place copies a staged file, because its destination is on another mount.
func (s *strayFolder) place(name string) error {
	root, err := os.OpenRoot(s.area.Dir)
	if err != nil {
		return err
	}
	defer root.Close()
	staged, err := os.Open(filepath.Join(s.stagingDir(), name))
	if err != nil {
		return err
	}
	defer os.Remove(staged.Name())
	defer staged.Close()
	info, err := staged.Stat()
	if err = cmp.Or(err, root.MkdirAll(path.Dir(name), plainFolder)); err != nil {
		return err
	}
	// The image's file may be shared with other containers, so it is replaced and not overwritten.
	if err := root.Remove(name); err != nil && !isAbsent(err) {
		return err
	}
	placed, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode())
	if err != nil {
		return err
	}
	_, err = io.Copy(placed, staged)
	if err = errors.Join(err, placed.Chmod(info.Mode()), placed.Close()); err != nil {
		return errors.Join(err, root.Remove(name))
	}
	return root.Chtimes(name, time.Time{}, info.ModTime())
}
