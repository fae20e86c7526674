package sealed

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// A link to a dataset must not make the result as large as that.
	maxLinkedBytes, maxLinkedEntries = 256 << 20, 10_000
	maxLinkDepth                     = 16
)

// linkTargets collects the unchanged inputs that a result's links lead to.
type linkTargets struct {
	tree
	work    *os.Root
	listed  map[location]bool
	bytes   int64 // What is left of the two limits.
	entries int
}

// addLinkTargets makes the links of a result lead somewhere, although unchanged inputs do not come back. A link whose target is too
// large is still restored, but not delivered.
func (l *listing) addLinkTargets(maxBytes int64) {
	if len(l.Links)+len(l.outside) == 0 {
		return
	}
	work := l.sources[len(l.sources)-1].root
	kept := linkTargets{work: work, listed: l.parents(), bytes: min(maxLinkedBytes, maxBytes-l.room()), entries: maxLinkedEntries}
	for entry := range l.locations() {
		kept.listed[entry] = true
	}
	for _, link := range l.Links {
		at, target := location{link.Path, link.Work}, path.Join(path.Dir(link.Path), link.Target)
		if !link.Work || l.isLeftover[at] {
			continue
		}
		delete(l.isLeftover, location{target, true})
		more := kept
		if more.add(target, 0); more.isOverLimit() {
			for entry := range more.locations() {
				delete(kept.listed, entry)
			}
			l.isLeftover[at] = true
			l.skip(link.Path, linkToInput)
			continue
		}
		l.Files, l.Links, l.Folders = append(l.Files, more.Files...), append(l.Links, more.Links...), append(l.Folders, more.Folders...)
		kept.bytes, kept.entries = more.bytes, more.entries
	}
	for _, link := range l.outside {
		if file := l.fileBehind(link); file != nil && file.Size <= kept.bytes {
			file.copyAt, kept.bytes, l.Files = &link, kept.bytes-file.Size, append(l.Files, file)
			l.Skipped = slices.DeleteFunc(l.Skipped, func(entry treeSkip) bool { return entry == treeSkip{link.path, linkOutside} })
		}
	}
}

func (t *linkTargets) isOverLimit() bool {
	return len(t.Files) > 0 && t.bytes < 0 || t.entries < 0
}

// add collects what lies at a path, and the links on the way there.
func (t *linkTargets) add(target string, depth int) {
	if depth > maxLinkDepth || !allowedPath(target) || t.listed[location{target, true}] || t.isOverLimit() {
		return
	}
	names := strings.Split(target, "/")
	for at := range names {
		name := path.Join(names[:at+1]...)
		if next, err := t.work.Readlink(name); err == nil {
			if next = relativeTarget(t.work.Name(), name, next); staysInside(name, next) {
				if t.take(name) {
					t.Links = append(t.Links, treeLink{Path: name, Target: next, Work: true})
				}
				t.add(path.Join(path.Dir(name), next, path.Join(names[at+1:]...)), depth+1)
			}
			return
		}
	}
	switch info, err := t.work.Lstat(target); {
	case err != nil:
	case info.Mode().IsRegular() && t.take(target):
		t.Files, t.bytes = append(t.Files, fileOf(t.work, location{target, true}, info)), t.bytes-info.Size()
	case info.IsDir() && t.take(target):
		t.Folders = append(t.Folders, treeFolder{Path: target, Mode: plainFolder, Work: true})
		entries, _ := fs.ReadDir(t.work.FS(), target)
		for _, entry := range entries {
			t.add(path.Join(target, entry.Name()), depth)
		}
	}
}

func (t *linkTargets) take(name string) (isNew bool) {
	at := location{name, true}
	isNew, t.listed[at], t.entries = !t.listed[at], true, t.entries-1
	return isNew
}

// fileBehind returns the file that a link leads to, if that lies in the listing's other folder.
func (l *listing) fileBehind(link location) *treeFile {
	own, other := l.sources[0], l.sources[len(l.sources)-1]
	if link.isWork {
		own, other = other, own
	}
	target, _ := filepath.EvalSymlinks(filepath.Join(own.root.Name(), link.path))
	name, isInside := strings.CutPrefix(target, other.root.Name()+"/")
	if info, err := other.root.Lstat(name); isInside && err == nil && info.Mode().IsRegular() {
		return fileOf(other.root, location{name, other.isWork}, info)
	}
	return nil
}
