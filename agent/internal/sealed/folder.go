package sealed

import (
	"bytes"
	"context"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// clockTick is longer than the resolution of file times. After this wait, every write changes the file's time.
const clockTick = 20 * time.Millisecond

// rereads is how often a snapshot reads a small file again that changed under it.
const rereads = 2

// nothing is the name for a missing tree: the folder is empty, or a steady folder has changed.
var nothing = "0x" + strings.Repeat("0", 2*keyBytes)

// Folder creates snapshots of a folder as trees. It remembers the last snapshot, and reads only files that have changed since.
type Folder struct {
	dir    string
	steady bool
	work   string // The working folder. Snapshots include what commands wrote there. "": none.
	now    func() time.Time

	lock   sync.Mutex // One snapshot at a time. Guards the fields below.
	filled time.Time  // When `work` got its inputs.
	// restored is when `dir` got the files of a snapshot that does not say which of them are of the working folder.
	restored   time.Time
	parts      map[identity]sealedPart
	copies     map[location]*savedCopy // The last whole copy of each file.
	unfinished map[location]*savedCopy // Size and date of the files that were copied while a program wrote them.
	inputs     map[location]savedCopy
	openSince  map[FileID]time.Time
	leftovers  *leftovers // nil in a pod's first run.
}

// NewFolder makes a Folder. If a steady folder changes while it is read, the snapshot is discarded, because
// checkpoints must be consistent.
func NewFolder(dir string, steady bool) *Folder {
	return &Folder{dir: dir, steady: steady, now: time.Now}
}

// NewOutput makes a Folder whose snapshots also include files that commands wrote into `work`, the folder of their inputs.
func NewOutput(dir, work string) *Folder {
	f := &Folder{dir: dir, work: work, now: time.Now}
	f.WorkIsFilled()
	return f
}

// WorkIsFilled records that the inputs are in place. Later changes there count as output.
func (f *Folder) WorkIsFilled() {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.filled, f.inputs = time.Now(), inputsIn(f.work)
	time.Sleep(clockTick)
}

// isOutdated tells whether a file was only restored, and a command has since written one of that name into the working folder.
func (f *Folder) isOutdated(name string, info os.FileInfo) bool {
	if f.work == "" || info.IsDir() || changedAt(info).After(f.restored) {
		return false
	}
	newer, err := os.Lstat(path.Join(f.work, name))
	return err == nil && changedAt(newer).After(f.restored)
}

// Wish contains the options of a snapshot.
type Wish struct {
	MaxBytes int64    // Maximum total size of the files. The largest ones are left out.
	IsWhole  bool     // If the files do not all fit, there is nothing to keep.
	Have     []string // Parts that it has already.
	Ended    bool     // True if no command is running, so that the agent may change the permissions of unreadable files.
	// WithLeftovers adds what earlier runs in this pod wrote into the working folder.
	WithLeftovers bool
	// Writing returns the files that programs have open for writing now, and what the command's end has done. nil: none.
	Writing func() (open map[FileID]bool, cut Cut)
}

// Report tells in what a snapshot differs from its folder.
type Report struct {
	LeftOut int64 // Bytes of files that do not fit.
	// HalfWritten are the paths of files whose last whole copies stay.
	HalfWritten []string
	// Skipped describes the entries that a tree cannot have, such as links that lead outside.
	Skipped []string
}

// Snapshot writes the parts of the folder's tree as frames, the root last. A part that the receiver has is only named. The last
// frame is empty and has the root's name, or zeros if there is nothing to keep.
func (f *Folder) Snapshot(ctx context.Context, key *Key, out io.Writer, wish Wish) (Report, error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	found, err := f.list(wish)
	if err != nil {
		return Report{}, err
	}
	defer found.close()
	s := newSnapshot(key, out, wish.Have, f.parts)
	time.Sleep(clockTick)
	markBulk(found.Files)
	mustBeSteady := f.steady && !wish.Ended
	if isSaving := f.settle(found.Files, wish, s.has); found.isEmpty() || isSaving && mustBeSteady {
		return Report{}, writeFrame(out, nothing, 0, nil)
	}
	var before []byte
	logs := f.logsAmong(found.Files)
	if mustBeSteady {
		before = found.state(logs)
	}
	report := Report{LeftOut: found.fit(wish.MaxBytes)}
	if wish.IsWhole && report.LeftOut > 0 {
		return report, writeFrame(out, nothing, 0, nil)
	}
	if err := f.send(ctx, s, found.Files, wish); err != nil {
		return Report{}, err
	}
	f.parts = s.parts
	if mustBeSteady {
		now, err := f.list(wish)
		if err != nil {
			return Report{}, err
		}
		now.close()
		if !bytes.Equal(now.state(logs), before) {
			return Report{}, writeFrame(out, nothing, 0, nil)
		}
	}
	report.LeftOut += found.fit(wish.MaxBytes) // A file may have become larger, or have given way to a larger copy.
	report.HalfWritten = found.halfWritten
	for _, entry := range found.Skipped {
		report.Skipped = append(report.Skipped, entry.Path+" ("+entry.Reason+")")
	}
	for _, file := range found.Files {
		if file.earlier == nil {
			continue
		}
		if !file.earlier.matches(file) {
			report.HalfWritten = append(report.HalfWritten, file.Path)
		}
		if err := s.sendEarlier(file); err != nil {
			return Report{}, err
		}
	}
	f.remember(found.Files, s)
	root, err := s.sendIndex(found.index(s.names))
	if err != nil {
		return Report{}, err
	}
	return report, writeFrame(out, root, 0, nil)
}

// send sends the contents of files. What changes while it is read is no whole copy: it is read again, or set aside.
func (f *Folder) send(ctx context.Context, s *snapshot, files []*treeFile, wish Wish) error {
	for round := 0; len(files) > 0; round++ {
		files = slices.DeleteFunc(slices.Clone(files), func(file *treeFile) bool { return file.earlier != nil || file.isOmitted })
		if err := s.sendContents(ctx, files); err != nil {
			return err
		}
		var again []*treeFile
		for _, file := range files {
			if file.Unfinished || file.isBulk {
				continue
			}
			if last := f.copies[file.location()]; last != nil && last.matches(file) {
				file.sample = last.sample
			} else {
				file.sample = sampleOf(file.root, file.Path, file.Size)
			}
			if !file.wasRead || !file.hasChanged() {
				continue
			}
			if info, err := file.root.Lstat(file.Path); err == nil && round < rereads && info.Mode().IsRegular() && info.Size() <= MaxPart {
				*file = *fileOf(file.root, file.location(), info)
				again = append(again, file)
			} else {
				f.setAside(file, f.copies[file.location()].held(s.has))
			}
		}
		if files = again; len(files) > 0 {
			time.Sleep(clockTick)
			f.settle(files, wish, s.has)
		}
	}
	return nil
}

func (f *Folder) list(wish Wish) (*listing, error) {
	l := &listing{opens: wish.Ended, seen: map[location]bool{}, filled: map[location]bool{}, isOutdated: f.isOutdated}
	if wish.WithLeftovers {
		l.leftovers, l.isLeftover = f.leftovers, map[location]bool{}
	}
	err := l.add(f.dir, false, time.Time{})
	if err == nil && f.work != "" {
		l.add(filepath.Join(f.work, staging), true, time.Time{}) // It exists only until the command has started.
		err = l.add(f.work, true, f.filled)
	}
	if err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}
