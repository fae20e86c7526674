package sealed

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"sync"
	"time"
)

// maxSetupFiles stays far below the usual limit of open files.
const maxSetupFiles = 256

// setupFiles keeps open what the setup script has made in a new pod, while a restore repeats the command's deletion
// of it. Unlike an input, such a file cannot be downloaded again if the command then fails on it. Unlike a renamed
// file, an open one is invisible to the command.
type setupFiles struct {
	lock sync.Mutex
	// held has the files at or below each deleted name.
	held map[string][]setupFile
}

type setupFile struct {
	path string
	info fs.FileInfo
	file *os.File // nil for a folder
}

var errCannotHold = errors.New("too many or special files")

// holdSetupFiles opens the named entries that have changed since the inputs arrived.
func holdSetupFiles(root *os.Root, names []string, filled time.Time) *setupFiles {
	s, room := &setupFiles{held: map[string][]setupFile{}}, maxSetupFiles
	for _, name := range names {
		if info, err := root.Lstat(name); err != nil || !changedAt(info).After(filled) {
			continue
		}
		if files, err := openAll(root, name, room); err == nil {
			s.held[name], room = files, room-len(files)
		}
	}
	if len(s.held) == 0 {
		return nil
	}
	return s
}

// openAll returns an entry and all below it, parents first.
func openAll(root *os.Root, name string, room int) ([]setupFile, error) {
	info, err := root.Lstat(name)
	if err != nil || room == 0 || !info.IsDir() && !info.Mode().IsRegular() {
		return nil, cmp.Or(err, errCannotHold)
	}
	file, err := root.Open(name)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []setupFile{{name, info, file}}, nil
	}
	defer file.Close()
	files := []setupFile{{name, info, nil}}
	children, _ := file.Readdirnames(room) // An empty folder gives io.EOF.
	for _, child := range children {
		below, err := openAll(root, path.Join(name, child), room-len(files))
		if err != nil {
			closeSetupFiles(files)
			return nil, err
		}
		files = append(files, below...)
	}
	return files, nil
}

// bringBack writes the held entries that have been recalled.
func (s *setupFiles) bringBack(root *os.Root, recalled map[string]bool) error {
	if s == nil {
		return nil
	}
	s.lock.Lock()
	defer s.lock.Unlock()
	for name, files := range s.held {
		if !recalled[name] {
			continue
		}
		delete(s.held, name)
		defer closeSetupFiles(files)
		for _, one := range files {
			// An entry that exists is an input, which the rollback has brought back.
			if err := one.writeInto(root); err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
		}
	}
	return nil
}

func (h setupFile) writeInto(root *os.Root) error {
	if h.file == nil {
		return root.Mkdir(h.path, h.info.Mode().Perm()|0o700)
	}
	file, err := root.OpenFile(h.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, h.info.Mode().Perm())
	if err != nil {
		return err
	}
	_, err = io.Copy(file, h.file)
	return errors.Join(err, file.Close(), root.Chtimes(h.path, time.Time{}, h.info.ModTime()))
}

// HoldSetupFilesWithin returns the disk space that the held files take. If that exceeds room, it releases them and
// returns 0, so that they never take the task beyond its storage.
func (r *Restorer) HoldSetupFilesWithin(room int64) int64 {
	r.folder.lock.RLock()
	s := r.deletedInputs.ofSetup
	r.folder.lock.RUnlock()
	if bytes := s.size(); bytes <= room {
		return bytes
	}
	s.release()
	return 0
}

func (s *setupFiles) size() (bytes int64) {
	if s == nil {
		return 0
	}
	s.lock.Lock()
	defer s.lock.Unlock()
	for _, files := range s.held {
		for _, one := range files {
			bytes += one.info.Size()
		}
	}
	return bytes
}

func (s *setupFiles) release() {
	if s == nil {
		return
	}
	s.lock.Lock()
	defer s.lock.Unlock()
	for _, files := range s.held {
		closeSetupFiles(files)
	}
	clear(s.held)
}

func closeSetupFiles(files []setupFile) {
	for _, one := range files {
		if one.file != nil {
			one.file.Close()
		}
	}
}
