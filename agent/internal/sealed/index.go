package sealed

import (
	"cmp"
	"path"
	"slices"
)

// When the files exceed a snapshot's size limit, those whose priority comes first in this list are kept.
const (
	priorityOutputFile = iota
	priorityWorkingFile
	priorityShadowedByOutput
	priorityFromEarlierRun
)

// fit drops files until the listing fits in maxBytes, and also drops unreadable files. Files are kept in
// order of priority, and then from smallest to largest. leftOut is the total size of the files that were
// skipped as tooLarge.
func (l *listing) fit(maxBytes int64) (leftOut int64) {
	l.fitMovedInputs(maxBytes)
	delivered := places{}
	for _, file := range l.Files {
		if !file.Work {
			delivered.take(file.Path, true)
		}
	}
	priorityOf := func(file *treeFile) int {
		switch {
		case !file.Work:
			return priorityOutputFile
		case l.isLeftover[file.location()]:
			return priorityFromEarlierRun
		case !delivered[file.Path]:
			return priorityWorkingFile
		}
		return priorityShadowedByOutput
	}
	diskBytesOf := func(file *treeFile) int64 {
		if file.earlier != nil {
			return file.earlier.diskBytes
		}
		return file.room
	}
	slices.SortStableFunc(l.Files, func(a, b *treeFile) int {
		return cmp.Or(cmp.Compare(priorityOf(a), priorityOf(b)), cmp.Compare(diskBytesOf(a), diskBytesOf(b)))
	})
	l.Files = slices.DeleteFunc(l.Files, func(file *treeFile) bool {
		switch {
		case file.unreadable && file.earlier == nil:
			l.skip(file.Path, unreadable)
		case diskBytesOf(file) <= maxBytes:
			maxBytes -= diskBytesOf(file)
			return false
		case l.isLeftover[file.location()]:
			// The file was delivered with an earlier run's result, so dropping it needs no report.
		case file.Work && delivered[file.Path]:
			l.skip(file.Path, badName)
		default:
			l.skip(file.Path, tooLarge)
			leftOut += diskBytesOf(file)
		}
		return true
	})
	return leftOut
}

// fitMovedInputs drops the unchanged files of renamed input folders unless everything fits. Renaming a
// dataset must neither displace a save nor fail the run.
func (l *listing) fitMovedInputs(maxBytes int64) {
	if l.diskBytes() <= maxBytes {
		return
	}
	isReported := map[string]bool{}
	l.Files = slices.DeleteFunc(l.Files, func(file *treeFile) bool {
		if !file.isMovedInput {
			return false
		}
		folder := file.Path
		for l.foreignFolders[path.Dir(folder)] {
			folder = path.Dir(folder)
		}
		if !isReported[folder] {
			isReported[folder] = true
			l.skip(folder, noRoom)
		}
		return true
	})
}

// index builds a snapshot's table of contents, after the listed files have been sent. Files refer to their
// chunks by position in names.
//
// If a path exists in both the output folder and the working folder, the user receives the output folder's
// entry. The other entry goes into Shadowed, whose entries are restored but not delivered. Call
// complete before sending the index.
func (l *listing) index(names []string) *tree {
	t := &tree{
		Version: version,
		Parts:   []string{},
		Files:   []*treeFile{},
		Links:   []treeLink{},
		Folders: []treeFolder{},
		Skipped: []treeSkip{},
	}
	t.Skipped = append(t.Skipped, l.Skipped...)
	t.Unnamed, t.undelivered = l.Unnamed, l.undelivered
	slices.SortFunc(t.undelivered, func(a, b treeSkip) int { return cmp.Compare(a.Path, b.Path) })
	slices.SortFunc(l.Files, func(a, b *treeFile) int { return cmp.Compare(a.Path, b.Path) })
	slices.SortFunc(l.Links, func(a, b treeLink) int { return cmp.Compare(a.Path, b.Path) })
	slices.SortFunc(l.Folders, func(a, b treeFolder) int { return cmp.Compare(a.Path, b.Path) })
	markHardLinks(l.Files)
	l.provenance.recordSent(l.Files, names)
	t.Shadowed, t.PodOnly = &shadowed{[]*treeFile{}, []treeLink{}, []treeFolder{}}, &podOnly{Deleted: l.deletions()}
	builder := indexBuilder{
		listed: l, index: t, taken: places{}, hasEntries: l.parentFolders(),
		hasSpecials: map[location]bool{}, copies: map[location]bool{},
	}
	for _, entry := range l.specials {
		builder.hasSpecials[location{path.Dir(entry.path), entry.isWork}] = true
	}
	for _, isWork := range []bool{false, true} {
		for _, folder := range l.Folders {
			if folder.Work == isWork {
				builder.addFolder(folder)
			}
		}
		for _, file := range l.Files {
			if file.Work == isWork {
				builder.addFile(file)
			}
		}
		for _, link := range l.Links {
			if link.Work == isWork {
				builder.addLink(link)
			}
		}
	}
	slices.SortFunc(t.Files, func(a, b *treeFile) int { return cmp.Compare(a.Path, b.Path) })
	t.renumberChunks(names)
	return t
}

// complete finishes an index once Skipped names everything that the snapshot lacks.
func (t *tree) complete() {
	// Omitted data may have been moved or unpacked from deleted inputs, and a restart must not lose both.
	isData := func(entry treeSkip) bool { return !entry.hasNoData() }
	if slices.ContainsFunc(t.Skipped, isData) {
		t.PodOnly.Deleted = nil
	}
	for _, entry := range t.undelivered {
		t.skip(entry.Path, entry.Reason)
	}
	t.Restorable = len(t.undelivered)
	if len(t.Shadowed.Files)+len(t.Shadowed.Links)+len(t.Shadowed.Folders) == 0 {
		t.Shadowed = nil
	}
	if t.PodOnly.isEmpty() {
		t.PodOnly = nil
	}
}

// lost returns the skipped entries that a restart does not get either, and whether it has named them all.
func (t *tree) lost() (entries []treeSkip, isComplete bool) {
	count := max(0, len(t.Skipped)+t.Unnamed-t.Restorable)
	return t.Skipped[:min(count, len(t.Skipped))], count <= len(t.Skipped)
}

func (l *listing) deletions() (deleted []deletion) {
	for _, entry := range l.deleted {
		deleted = append(deleted, deletion{escape(entry.path), entry.isWork})
	}
	slices.SortFunc(deleted, func(a, b deletion) int { return cmp.Compare(a.Path, b.Path) })
	return slices.Compact(deleted)
}

// indexBuilder sorts entries into those that are delivered, shadowed or only for pods.
type indexBuilder struct {
	listed *listing
	index  *tree
	// taken holds the paths of the result.
	taken      places
	hasEntries map[location]bool
	// hasSpecials is the set of folders with a pipe or socket. They are restored even if they have nothing else.
	hasSpecials map[location]bool
	// copies is the set of symlinks for which the result has a copy of their target.
	copies map[location]bool
}

// reportUndelivered tells the user about an entry that only a restart gets. The entries of a folder with an
// unusable name are not reported one by one.
func (b *indexBuilder) reportUndelivered(entry location, reason string) {
	if parent := path.Dir(entry.path); !b.listed.isLeftover[entry] && (parent == "." || allowedPath(parent)) {
		b.index.undelivered = append(b.index.undelivered, treeSkip{entry.path, reason})
	}
}

func (b *indexBuilder) addFolder(folder treeFolder) {
	loc := folder.location()
	isFilled := folder.Implied || b.listed.filled[loc]
	isDeliverable := allowedPath(folder.Path) && !b.listed.isLeftover[loc]
	if !isDeliverable {
		b.reportUndelivered(loc, badName)
	}
	isFree := isDeliverable && b.taken.take(folder.Path, false)
	switch {
	// A result needs no entry for a folder that its files imply, or that contains only unchanged inputs.
	case !isDeliverable || isFilled && (folder.Mode == plainFolder || !b.hasEntries[loc]):
		folder.Implied = isFilled && !b.hasSpecials[loc]
		b.index.PodOnly.addFolder(folder)
	case isFree:
		b.index.Folders = append(b.index.Folders, folder)
	default:
		b.index.Shadowed.Folders = append(b.index.Shadowed.Folders, folder)
	}
}

func (b *indexBuilder) addFile(file *treeFile) {
	loc, isAllowed := file.location(), allowedPath(file.Path)
	if isAllowed && !b.listed.isLeftover[loc] && b.taken.take(file.Path, true) {
		b.index.Files = append(b.index.Files, file)
		if file.copyAt != nil {
			b.copies[loc] = true
		}
		return
	}
	if file.copyAt != nil {
		return
	} else if !isAllowed {
		file = b.index.PodOnly.addAlias(file)
	}
	b.index.Shadowed.Files = append(b.index.Shadowed.Files, file)
	b.reportUndelivered(loc, badName)
}

func (b *indexBuilder) addLink(link treeLink) {
	loc := link.location()
	_, name := splitPrivatePrefix(loc)
	isAllowed, isInside := allowedPath(link.Path), staysInside(name, link.Target)
	if !isAllowed || !isInside || link.absolute != "" && !b.listed.isVolume {
		b.index.PodOnly.addLink(link)
	}
	switch {
	case b.copies[loc]:
	case !isAllowed:
		b.reportUndelivered(loc, badName)
	case !isInside:
		b.reportUndelivered(loc, linkOutside)
	case !b.listed.isLeftover[loc] && b.taken.take(link.Path, true):
		b.index.Links = append(b.index.Links, link)
	default:
		b.index.Shadowed.Links = append(b.index.Shadowed.Links, link)
		b.reportUndelivered(loc, badName)
	}
}

// renumberChunks sets t.Parts to names without the chunks that no file uses, and updates each file's chunk
// numbers to match.
func (t *tree) renumberChunks(names []string) {
	files := t.withShadowed().Files
	isUsed := make([]bool, len(names))
	for _, file := range files {
		for _, piece := range file.Parts {
			isUsed[piece[0]] = true
		}
	}
	numbers := make([]int64, len(names))
	for i, name := range names {
		if isUsed[i] {
			numbers[i] = int64(len(t.Parts))
			t.Parts = append(t.Parts, name)
		}
	}
	for _, file := range files {
		for i, piece := range file.Parts {
			file.Parts[i][0] = numbers[piece[0]]
		}
	}
}

// parentFolders returns every folder that contains a listed file, symlink or empty folder, at any depth.
func (l *listing) parentFolders() map[location]bool {
	found := map[location]bool{}
	add := func(name string, isWork bool) {
		for folder := path.Dir(name); folder != "." && !found[location{folder, isWork}]; folder = path.Dir(folder) {
			found[location{folder, isWork}] = true
		}
	}
	for _, file := range l.Files {
		add(file.Path, file.Work)
	}
	for _, link := range l.Links {
		add(link.Path, link.Work)
	}
	for _, folder := range l.Folders {
		if !folder.Implied && !l.filled[folder.location()] {
			add(folder.Path, folder.Work)
		}
	}
	return found
}
