package sealed

import (
	"context"
	"io"
	"path/filepath"
	"slices"
	"time"

	"dekuper.io/agent/internal/activity"
)

// Wish contains the options of a snapshot.
type Wish struct {
	MaxBytes int64    // Maximum total size of the files. The largest ones are left out.
	IsWhole  bool     // If the files do not all fit, there is nothing to keep.
	Have     []string // Parts that it has already.
	Ended    bool     // True if no command is running, so that the agent may change the permissions of unreadable files.
	// IsFrozen takes the files that Freeze holds.
	IsFrozen bool
	// WithLeftovers adds what earlier runs in this pod wrote into the working folder.
	WithLeftovers bool
	// Stamp marks the entries of a volume that have changed. "": they get no stamps.
	Stamp string
	// Partial has the whole paths of the files that look half-written. IsCut marks them in a tree from which no run restarts.
	Partial []string
	IsCut   bool
	// Watcher finds the files of a volume whose rewrite has begun by the time they are listed. It may be nil.
	Watcher *activity.Watcher
	// LeftBehind has the paths in the pod that no snapshot includes, for the tree to name.
	LeftBehind []string
}

// Report tells in what a snapshot differs from its folder.
type Report struct {
	LeftOut int64 // Bytes of files that do not fit.
	// HalfWritten are the paths of a volume's files whose last versions stay.
	HalfWritten []string
	// Skipped describes the entries that a tree cannot have, such as links that lead outside.
	Skipped []string
	// PrivateLeftOut has the paths of an Area that the tree has no room for.
	PrivateLeftOut []string
}

// Snapshot writes the parts of the folder's tree as frames, the root last. A part that the receiver has is only named. The last
// frame is empty and has the root's name, or zeros if there is nothing to keep.
func (f *Folder) Snapshot(ctx context.Context, key *Key, out io.Writer, wish Wish) (Report, error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	s := newSnapshot(key, out, wish.Have, f.parts)
	s.withSums, s.withManifest = wish.Stamp != "", f.hasManifest
	found, err := f.takeListing(wish)
	if err != nil {
		return Report{}, err
	}
	defer found.close()
	isEmpty, private := found.isEmpty(), make([]*listing, len(f.private))
	for at, one := range f.private {
		one.lock.Lock()
		defer one.lock.Unlock()
		if private[at], err = one.takeListing(wish); err != nil {
			return Report{}, err
		}
		defer private[at].close()
		isEmpty = isEmpty && private[at].isEmpty()
	}
	isResult := f.work != "" && wish.Ended
	if len(found.sources) == 0 || isEmpty && (!isResult || len(wish.LeftBehind) == 0) {
		return Report{}, f.sendNothing(out)
	}
	if isResult {
		found.addLinkTargets(wish.MaxBytes)
		for _, place := range wish.LeftBehind {
			found.skip(place, leftBehind)
		}
	}
	var report Report
	isPartial := func(file *treeFile) bool {
		return len(wish.Partial) > 0 && slices.Contains(wish.Partial, filepath.Join(file.root.Name(), file.Path))
	}
	if f.isVolume {
		if !wish.Ended {
			wish.Watcher.NoteEmpty(found.emptyFiles())
			wish.Partial = slices.Concat(wish.Partial, wish.Watcher.Estimate(nil).Partial)
		}
		report.HalfWritten = f.keepLastVersions(found, isPartial, s.has)
	}
	if report.LeftOut = found.fit(wish.MaxBytes); wish.IsWhole && report.LeftOut > 0 {
		return report, writeFrame(out, nothing, 0, nil)
	}
	spoiled, err := f.send(ctx, s, found)
	if err != nil {
		return Report{}, err
	}
	if len(spoiled) > 0 && (f.steady || wish.IsFrozen) && !wish.Ended {
		return Report{}, writeFrame(out, nothing, 0, nil)
	}
	if f.isVolume {
		f.keepLastVersions(found, func(file *treeFile) bool { return spoiled[file] }, s.has)
	}
	report.LeftOut += found.fit(wish.MaxBytes) // A file may have been unreadable, or have given way to a larger version.
	for _, entry := range found.Skipped {
		report.Skipped = append(report.Skipped, entry.Path+" ("+entry.Reason+")")
	}
	for _, file := range found.Files {
		if file.earlier == nil {
			file.Unfinished = file.Unfinished || wish.IsCut && isPartial(file) || file.isOpen && !hasReleasedEnding(file.Path)
		} else if err := s.sendEarlier(file); err != nil {
			return Report{}, err
		}
		if file.copyAt != nil {
			file.Path, file.Work = file.copyAt.path, file.copyAt.isWork
		}
	}
	for at, one := range f.private {
		if err := one.sendPrivate(ctx, s, private[at], found, wish); err != nil {
			return Report{}, err
		}
	}
	for _, entry := range found.Skipped {
		if entry.Reason == noRoom || entry.Reason == tooManyFiles {
			report.PrivateLeftOut = append(report.PrivateLeftOut, entry.Path)
		}
	}
	if f.work == "" {
		f.remember(found.Files, s)
	}
	root, err := s.sendIndex(f.stamp(found.index(s.names), wish.Stamp))
	if err != nil {
		return Report{}, err
	}
	f.root = root
	return report, writeFrame(out, root, 0, nil)
}

// takeListing returns the frozen listing if the wish asks for it, and otherwise a new one. It is empty if nothing must be kept.
func (f *Folder) takeListing(wish Wish) (found *listing, err error) {
	if wish.IsFrozen && f.frozen != nil {
		found, f.frozen = f.frozen, nil
		return found, nil
	}
	if f.thaw(); wish.IsFrozen || f.isFilling && f.steady {
		return &listing{}, nil
	}
	time.Sleep(clockTick)
	f.written = nil
	return f.listAndHold(wish)
}

// send sends the contents of files, and returns those that have changed while they were read.
func (f *Folder) send(ctx context.Context, s *snapshot, found *listing) (spoiled map[*treeFile]bool, err error) {
	files := slices.DeleteFunc(slices.Clone(found.Files), func(file *treeFile) bool { return file.earlier != nil })
	if err := s.sendContents(ctx, files); err != nil {
		return nil, err
	}
	spoiled = map[*treeFile]bool{}
	for _, file := range files {
		if file.wasRead && file.hasChanged() {
			spoiled[file] = true
		}
	}
	f.parts = s.parts
	return spoiled, nil
}
