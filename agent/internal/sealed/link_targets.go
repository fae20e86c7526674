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
type linkTargetCollector struct {
	tree
	workingFolder    *os.Root
	listed  map[location]bool
	remainingBytes   int64 // What is left of the two limits.
	remainingEntries int
}

// addLinkTargets makes the links of a result lead somewhere, although unchanged inputs do not come back. A link whose target is too
// large is still restored, but not delivered.
func (l *listing) addLinkTargets(maxBytes int64) {
	if len(l.Links)+len(l.outside) == 0 {
		return
	}
	work := l.sources[len(l.sources)-1].root
	accepted := linkTargetCollector{workingFolder: work, listed: l.parentFolders(), remainingBytes: min(maxLinkedBytes, maxBytes-l.diskBytes()), remainingEntries: maxLinkedEntries}
	for entry := range l.locations() {
		accepted.listed[entry] = true
	}
	for _, link := range l.Links {
		loc, target := location{link.Path, link.Work}, path.Join(path.Dir(link.Path), link.Target)
		if !link.Work || l.isLeftover[loc] {
			continue
		}
		delete(l.isLeftover, location{target, true})
		candidate := accepted
		if candidate.collect(target, 0); candidate.isOverLimit() {
			for entry := range candidate.locations() {
				delete(accepted.listed, entry)
			}
			l.isLeftover[loc] = true
			l.skip(link.Path, linkToInput)
			continue
		}
		l.Files, l.Links, l.Folders = append(l.Files, candidate.Files...), append(l.Links, candidate.Links...), append(l.Folders, candidate.Folders...)
		accepted.remainingBytes, accepted.remainingEntries = candidate.remainingBytes, candidate.remainingEntries
	}
	for _, link := range l.outside {
		if file := l.resolveCrossFolderLink(link); file != nil && file.Size <= accepted.remainingBytes {
			file.copyAt, accepted.remainingBytes, l.Files = &link, accepted.remainingBytes-file.Size, append(l.Files, file)
			l.Skipped = slices.DeleteFunc(l.Skipped, func(entry treeSkip) bool { return entry == treeSkip{link.path, linkOutside} })
		}
	}
}

func (t *linkTargetCollector) isOverLimit() bool {
	return len(t.Files) > 0 && t.remainingBytes < 0 || t.remainingEntries < 0
}

// add collects what lies at a path, and the links on the way there.
func (t *linkTargetCollector) collect(target string, depth int) {
	if depth > maxLinkDepth || !allowedPath(target) || t.listed[location{target, true}] || t.isOverLimit() {
		return
	}
	names := strings.Split(target, "/")
	for i := range names {
		name := path.Join(names[:i+1]...)
		if next, err := t.workingFolder.Readlink(name); err == nil {
			if next = relativeTarget(t.workingFolder.Name(), name, next); staysInside(name, next) {
				if t.markListed(name) {
					t.Links = append(t.Links, treeLink{Path: name, Target: next, Work: true})
				}
				t.collect(path.Join(path.Dir(name), next, path.Join(names[i+1:]...)), depth+1)
			}
			return
		}
	}
	switch info, err := t.workingFolder.Lstat(target); {
	case err != nil:
	case info.Mode().IsRegular() && t.markListed(target):
		t.Files, t.remainingBytes = append(t.Files, fileOf(t.workingFolder, location{target, true}, info)), t.remainingBytes-info.Size()
	case info.IsDir() && t.markListed(target):
		t.Folders = append(t.Folders, treeFolder{Path: target, Mode: plainFolder, Work: true})
		entries, _ := fs.ReadDir(t.workingFolder.FS(), target)
		for _, entry := range entries {
			t.collect(path.Join(target, entry.Name()), depth)
		}
	}
}

func (t *linkTargetCollector) markListed(name string) (isNew bool) {
	loc := location{name, true}
	isNew, t.listed[loc], t.remainingEntries = !t.listed[loc], true, t.remainingEntries-1
	return isNew
}

// fileBehind returns the file that a link leads to, if that lies in the listing's other folder.
func (l *listing) resolveCrossFolderLink(link location) *treeFile {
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
