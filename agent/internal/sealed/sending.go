package sealed

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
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
	// IsFrozen takes the files that Freeze holds under the name Hold.
	IsFrozen bool
	Hold     string
	// IsCommit makes Freeze protect every file until Thaw, even after a snapshot has read the file.
	IsCommit bool
	// HasPeers is true if the run has other workers, whose scratch data may make the daemon repeat a snapshot.
	HasPeers bool
	// IsResult is true for the last snapshot of a run.
	IsResult bool
	// ScratchBytes limits how much of the home and temporary folders is read, unless it is 0.
	ScratchBytes int64
	// KeepsEarlierScratch replaces what must be omitted of those folders with its last saved version.
	KeepsEarlierScratch bool
	Task                Task
	// WithLeftovers adds what earlier runs in this pod wrote into the working folder.
	WithLeftovers bool
	// Stamp marks the entries of a volume that have changed. "": they get no stamps.
	Stamp string
	// Partial has the whole paths of the files that look half-written. IsCut marks them in a tree from which no run restarts.
	Partial []string
	IsCut   bool
	// Watcher finds the files of a volume whose rewrite has begun by the time they are listed. It may be nil.
	Watcher *activity.Watcher
	// Strays are added to an output. While the command runs, Freeze calls FindStrays for newer ones, unless it is nil.
	Strays     Strays
	FindStrays func() Strays
}

// Report tells in what a snapshot differs from its folder.
type Report struct {
	LeftOut int64 // Bytes of files that do not fit.
	// HalfWritten are the paths of a volume's files whose last versions stay.
	HalfWritten []string
	// Skipped describes the entries that a tree cannot have, such as links that lead outside.
	Skipped []string
	// Warnings describes what a restart will not find, by reason.
	Warnings map[string]string
	// Discarded says why there is no snapshot, or is "".
	Discarded string
}

// Snapshot writes the parts of the folder's tree as frames, the root last. A part that the receiver has is only named. The last
// frame is empty and has the root's name, or zeros if there is nothing to keep.
func (c *Capturer) Snapshot(ctx context.Context, key *Key, out io.Writer, wish Wish) (Report, error) {
	c.folder.lock.RLock()
	defer c.folder.lock.RUnlock()
	c.folder.saved.sending.Lock()
	defer c.folder.saved.sending.Unlock()
	s := newSnapshot(key, out, wish.Have, nil)
	s.withSums, s.withManifest = wish.Stamp != "", c.folder.hasManifest
	found, err := c.takeListing(wish)
	if err != nil {
		return Report{}, err
	}
	defer found.finish()
	isEmpty, scratch := found.isEmpty(), make([]*capture, len(c.folder.private))
	for at, one := range c.folder.private {
		one.lock.RLock()
		defer one.lock.RUnlock()
		if scratch[at], err = one.Capturer.takeListing(wish); err != nil {
			return Report{}, err
		}
		defer scratch[at].finish()
		isEmpty = isEmpty && scratch[at].isEmpty()
	}
	if wish.IsFrozen {
		wish.Ended = found.hasEnded
	}
	isResult := c.folder.work != "" && wish.Ended
	strays := c.folder.listStrays(wish.Strays)
	defer strays.close()
	if len(found.sources) == 0 || isEmpty && strays.isEmpty() {
		return Report{}, c.sendNothing(out)
	}
	if isResult {
		found.addLinkTargets(wish.MaxBytes)
	}
	var report Report
	isPartial := func(file *treeFile) bool {
		return len(wish.Partial) > 0 && slices.Contains(wish.Partial, filepath.Join(file.root.Name(), file.Path))
	}
	if c.folder.isVolume {
		if !wish.Ended {
			wish.Watcher.NoteEmpty(found.emptyFiles())
			wish.Partial = slices.Concat(wish.Partial, wish.Watcher.Estimate(nil).Partial)
		}
		report.HalfWritten = c.keepLastVersions(found.listing, isPartial, s.has)
	}
	if report.LeftOut = found.fit(wish.MaxBytes); wish.IsWhole && report.LeftOut > 0 {
		return report, writeFrame(out, nothing, 0, nil)
	}
	spoiled, err := c.send(ctx, s, found, false)
	if err != nil {
		return Report{}, err
	}
	for file, cause := range spoiled {
		if (c.folder.steady || wish.IsFrozen) && !wish.Ended {
			return Report{Discarded: fmt.Sprintf("%q: %v", file.Path, cause)}, writeFrame(out, nothing, 0, nil)
		}
	}
	if c.folder.isVolume {
		c.keepLastVersions(found.listing, func(file *treeFile) bool { return spoiled[file] != nil }, s.has)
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
	folders, allStrays := c.folder.private, slices.Clone(strays.Files)
	if c.folder.strays != nil {
		// Stray files come first, because they are more likely to be results.
		folders = append([]*Folder{c.folder.strays.Folder}, folders...)
		scratch = append([]*capture{{listing: strays.listing}}, scratch...)
	}
	omitted, err := sendScratch(ctx, s, folders, scratch, found.listing, wish)
	if err != nil {
		return Report{}, err
	}
	if c.folder.work == "" {
		c.folder.saved.remember(found.Files, s)
	}
	index := c.stamp(found.index(s.names), wish.Stamp)
	if len(scratch) > 0 {
		if err := c.nameOmitted(s, index, omitted, wish.KeepsEarlierScratch); err != nil {
			return Report{}, err
		}
		c.folder.saved.rememberScratch(index.only(c.folder.isPrivate), s.has)
	}
	if c.folder.strays != nil {
		strays.describeIn(index, allStrays, wish.Ended)
	}
	report.Warnings = warnAbout(index.Skipped)
	index.complete()
	root, err := s.sendIndex(index)
	if err != nil {
		return Report{}, err
	}
	c.folder.saved.root = root
	return report, writeFrame(out, root, 0, nil)
}

// takeListing returns the frozen listing if the wish asks for it, and otherwise a new one. It is empty if
// nothing must be kept.
func (c *Capturer) takeListing(wish Wish) (*capture, error) {
	if wish.IsFrozen {
		return c.takeCapture(wish.Hold), nil
	}
	if c.folder.Restorer.state.isUnpacking() && c.folder.steady {
		return &capture{listing: &listing{}}, nil
	}
	c.listLock.Lock()
	defer c.listLock.Unlock()
	time.Sleep(clockTick)
	c.forgetChanges()
	listed, err := c.list(wish)
	if err != nil {
		return nil, err
	}
	holding := newHolder(c.folder.Spare, wish)
	defer holding.close()
	if c.folder.isVolume {
		holding.uncopied = wish.Partial
	}
	holding.holdUnsent(listed, c.folder.saved.knownChunks())
	torn := map[*treeFile]bool{}
	for _, file := range listed.Files {
		if !holding.verify(file) {
			torn[file] = true
		}
	}
	return &capture{listing: listed, torn: torn}, nil
}

// send sends the contents of the captured files. It returns those whose bytes may not be the listed version,
// each with the cause. isPartial says that the same capture will be sent again, with more files.
func (c *Capturer) send(ctx context.Context, s *snapshot, found *capture, isPartial bool) (map[*treeFile]error, error) {
	files := slices.DeleteFunc(slices.Clone(found.Files), func(file *treeFile) bool { return file.earlier != nil })
	s.before, s.parts, s.releases = c.folder.saved.knownChunks(), map[identity]sealedPart{}, !found.isCommit
	if found.isCommit && !isPartial {
		s.releaseSent(files)
	}
	err := s.sendContents(ctx, files)
	spoiled := map[*treeFile]error{}
	for _, file := range files {
		if !file.wasRead {
			continue
		}
		if cause := file.check(); cause != nil || found.torn[file] {
			spoiled[file] = cmp.Or(cause, errChanged)
		}
	}
	if len(spoiled) > 0 {
		s.forgetChunksOf(spoiled)
	}
	if err != nil || isPartial {
		maps.Copy(s.parts, s.before)
	}
	c.folder.saved.setKnownChunks(s.parts)
	return spoiled, err
}

// releaseSent releases the files that the receiver already has, so that their next writer need not wait.
func (s *snapshot) releaseSent(files []*treeFile) {
	isUnsent := map[*treeFile]bool{}
	for _, piece := range unsentPieces(files, func(id identity) bool { return s.has[s.before[id].name] }) {
		isUnsent[piece.file] = true
	}
	for _, file := range files {
		if file.held != nil && !isUnsent[file] {
			file.held.release()
		}
	}
}

// forgetChunksOf keeps later snapshots from reusing what was read of these files.
func (s *snapshot) forgetChunksOf(files map[*treeFile]error) {
	isSuspect := map[string]bool{}
	for file := range files {
		for _, extent := range file.Parts {
			isSuspect[s.names[extent[0]]] = true
		}
	}
	maps.DeleteFunc(s.parts, func(_ identity, chunk sealedPart) bool {
		return isSuspect[chunk.name] || slices.Contains(chunk.lengths, 0)
	})
}
