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

// index builds a snapshot's table of contents, after the listed files have been sent. Files refer to their
// chunks by position in names.
//
// If a path exists in both the output folder and the working folder, the user receives the output folder's
// entry. The other entry goes into Shadowed, whose entries are restored but not delivered.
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
	t.Unnamed = l.Unnamed
	slices.SortFunc(l.Files, func(a, b *treeFile) int { return cmp.Compare(a.Path, b.Path) })
	slices.SortFunc(l.Links, func(a, b treeLink) int { return cmp.Compare(a.Path, b.Path) })
	slices.SortFunc(l.Folders, func(a, b treeFolder) int { return cmp.Compare(a.Path, b.Path) })
	taken := places{}
	hasListedEntries := l.parentFolders()
	hidden := &shadowed{[]*treeFile{}, []treeLink{}, []treeFolder{}}
	for _, isWork := range []bool{false, true} {
		for _, folder := range l.Folders {
			if folder.Work != isWork {
				continue
			}
			loc := location{folder.Path, isWork}
			isFree := taken.take(folder.Path, false)
			switch {
			case l.filled[loc] && (folder.Mode == plainFolder || !hasListedEntries[loc]):
				// The folder needs no entry: either its files imply it, or it contains only unchanged inputs.
			case isFree:
				t.Folders = append(t.Folders, folder)
			default:
				hidden.Folders = append(hidden.Folders, folder)
			}
		}
		for _, file := range l.Files {
			if isWork && l.isLeftover[file.location()] {
				hidden.Files = append(hidden.Files, file)
			} else if file.Work == isWork && taken.take(file.Path, true) {
				t.Files = append(t.Files, file)
			} else if file.Work == isWork {
				hidden.Files = append(hidden.Files, file)
				t.skip(file.Path, badName)
			}
		}
		for _, link := range l.Links {
			if isWork && l.isLeftover[location{link.Path, link.Work}] {
				hidden.Links = append(hidden.Links, link)
			} else if link.Work == isWork && taken.take(link.Path, true) {
				t.Links = append(t.Links, link)
			} else if link.Work == isWork {
				hidden.Links = append(hidden.Links, link)
				t.skip(link.Path, badName)
			}
		}
	}
	slices.SortFunc(t.Files, func(a, b *treeFile) int { return cmp.Compare(a.Path, b.Path) })
	if len(hidden.Files)+len(hidden.Links)+len(hidden.Folders) > 0 {
		t.Shadowed = hidden
	}
	t.renumberChunks(names)
	return t
}

// renumberChunks sets t.Parts to names without the chunks that no file uses, and updates each file's chunk
// numbers to match.
func (t *tree) renumberChunks(names []string) {
	files := t.all().Files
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

// parentFolders returns every folder that contains a listed file or symlink, at any depth.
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
	return found
}
