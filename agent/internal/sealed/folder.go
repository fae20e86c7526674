package sealed

import (
	"bytes"
	"context"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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
	dir      string
	steady   bool
	isVolume bool   // It comes back as it was, also with folders that look unfinished.
	work     string // The working folder. Snapshots include what commands wrote there. "": none.
	now      func() time.Time
	// Spare is a folder on the same disk for copies of files that a program rewrites while they are read. "": they are read again.
	Spare string

	activity atomic.Pointer[activity]
	borrowed atomic.Pointer[map[string]borrowedFile]

	lock   sync.Mutex // One snapshot at a time. Guards the fields below.
	filled time.Time  // When `work` got its inputs.
	// restored is when `dir` got the files of a snapshot that does not say which of them are of the working folder.
	restored   time.Time
	parts      map[identity]sealedPart
	copies     map[location]*savedCopy // The last whole copy of each file.
	unfinished map[location]*savedCopy // Size and date of the files that were copied while a program wrote them.
	inputs     map[location]savedCopy
	openSince  map[FileID]time.Time
	doubtSince map[doubt]time.Time
	leftovers  *leftovers // nil in a pod's first run.
	numbered   map[location]*seriesSoFar
	frozen     *listing           // See Freeze.
	isFilling  bool               // Restore has begun, and lacks parts.
	filling    string             // What it restores.
	noRoomFor  int64              // See Restored.
	root       string             // Of a volume's last tree, which was filled in or sent.
	entries    map[string]stamped // Of that tree.
}

// NewFolder makes a Folder. A snapshot of a steady folder has all its files as they were at one moment, or there is none.
func NewFolder(dir string, steady bool) *Folder {
	return &Folder{dir: dir, steady: steady, now: time.Now}
}

// NewVolume makes a Folder that outlives the run.
func NewVolume(dir string) *Folder {
	return &Folder{dir: dir, isVolume: true, now: time.Now}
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
	// HasSucceeded: the command has ended by itself, with the code 0.
	HasSucceeded bool
	// IsFrozen takes the files that Freeze holds, without the folders of HeldBack, which other workers have not finished.
	IsFrozen bool
	HeldBack []string
	// WithLeftovers adds what earlier runs in this pod wrote into the working folder.
	WithLeftovers bool
	// Stamp marks the entries of a volume that have changed. "": they get no stamps.
	Stamp string
	// Writing returns the files that programs have open for writing now, and what the command's end has done. nil: none.
	Writing func() (open map[FileID]bool, cut Cut)
}

// Report tells in what a snapshot differs from its folder.
type Report struct {
	LeftOut int64 // Bytes of files that do not fit.
	// HalfWritten are the paths of files whose last whole copies stay.
	HalfWritten []string
	// Skipped describes the entries that a tree cannot have, such as links that lead outside.
	Skipped  []string
	HeldBack []HeldBack
}

// Snapshot writes the parts of the folder's tree as frames, the root last. A part that the receiver has is only named. The last
// frame is empty and has the root's name, or zeros if there is nothing to keep.
func (f *Folder) Snapshot(ctx context.Context, key *Key, out io.Writer, wish Wish) (Report, error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	s := newSnapshot(key, out, wish.Have, f.parts)
	s.withSums = wish.Stamp != ""
	found, isChanging, err := f.takeListing(wish, s.has)
	if err != nil {
		return Report{}, err
	}
	defer found.close()
	if found.isEmpty() || isChanging {
		return Report{}, f.sendNothing(out)
	}
	report := Report{LeftOut: found.fit(wish.MaxBytes), HeldBack: found.heldBack}
	if wish.IsWhole && report.LeftOut > 0 {
		return report, writeFrame(out, nothing, 0, nil)
	}
	hasChanged, err := f.send(ctx, s, found, wish)
	if err != nil {
		return Report{}, err
	}
	if f.parts = s.parts; hasChanged && f.steady && !wish.Ended {
		return Report{}, writeFrame(out, nothing, 0, nil)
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
	for _, file := range found.Files {
		file.Unfinished = file.Unfinished || isHeldBack(found.heldBack, file.location())
	}
	root, err := s.sendIndex(f.stamp(found.index(s.names), wish.Stamp))
	if err != nil {
		return Report{}, err
	}
	f.root = root
	return report, writeFrame(out, root, 0, nil)
}

// takeListing returns the frozen listing if the wish asks for it, and otherwise a new one. isChanging: it must not be kept.
func (f *Folder) takeListing(wish Wish, has map[string]bool) (found *listing, isChanging bool, err error) {
	if !wish.IsFrozen || f.frozen == nil {
		if f.thaw(); wish.IsFrozen || f.isFilling && f.steady {
			return &listing{}, true, nil
		}
		return f.survey(wish, has)
	}
	found, f.frozen = f.frozen, nil
	var others []HeldBack
	for _, name := range wish.HeldBack {
		others = append(others, HeldBack{Path: name})
	}
	found.leaveOut(others)
	for _, file := range found.Files {
		if file.earlier.held(has) != file.earlier { // An older copy would not belong to the other files.
			return found, true, nil
		}
	}
	return found, false, nil
}

// survey lists the folder, judges which files are whole, and holds those. isChanging: a command is changing a steady folder.
func (f *Folder) survey(wish Wish, has map[string]bool) (found *listing, isChanging bool, err error) {
	if found, err = f.list(wish); err != nil {
		return nil, false, err
	}
	time.Sleep(clockTick)
	markBulk(found.Files)
	rewritten, cut := f.settle(found.Files, wish, has)
	found.logs, found.cut = f.logsAmong(found.Files), cut
	if !wish.HasSucceeded {
		found.heldBack = f.unfinishedIn(&found.tree, func(folder *numberedFolder) bool { return folder.mayGrow(wish.Ended, cut, f.now()) })
	}
	if f.steady {
		found.leaveOut(found.heldBack)
	}
	mustBeSteady := f.steady && !wish.Ended
	if mustBeSteady && slices.ContainsFunc(rewritten, func(file *treeFile) bool { return !isHeldBack(found.heldBack, file.location()) }) {
		return found, true, nil
	}
	f.holdFiles(found)
	if !mustBeSteady {
		return found, false, nil
	}
	now, err := f.list(wish)
	if err != nil {
		found.close()
		return nil, false, err
	}
	now.close()
	now.leaveOut(found.heldBack)
	// A new file that is still open is no part of the save before it.
	ignored := maps.Clone(found.logs)
	for _, file := range found.Files {
		ignored[file.location()] = ignored[file.location()] || file.Unfinished || isRecord(file.Path)
	}
	return found, !bytes.Equal(now.state(ignored), found.state(ignored)), nil
}

// send sends the contents of files. What changes while it is read is no whole copy: it is read again, or set aside. It returns whether
// that has happened to a file that is no log.
func (f *Folder) send(ctx context.Context, s *snapshot, found *listing, wish Wish) (hasChanged bool, err error) {
	for round, files := 0, found.Files; len(files) > 0; round++ {
		files = slices.DeleteFunc(slices.Clone(files), func(file *treeFile) bool { return file.earlier != nil || file.isOmitted })
		if err := s.sendContents(ctx, files); err != nil {
			return false, err
		}
		var again []*treeFile
		for _, file := range files {
			if file.Unfinished || file.isBulk {
				continue
			}
			if last := f.copies[file.location()]; last != nil && last.matches(file) {
				file.sample = last.sample
			} else if file.held == nil {
				file.sample = sampleOf(file.root, file.Path, file.Size)
			}
			if !file.wasRead || !file.hasChanged() {
				continue
			}
			hasChanged = hasChanged || !found.logs[file.location()] && !isRecord(file.Path)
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
	return hasChanged, nil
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
	f.dropBorrowed(l)
	return l, nil
}
