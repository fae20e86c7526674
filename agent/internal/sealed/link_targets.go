package sealed

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

const (
	// These limits keep a symlink to a dataset from pulling the whole dataset into the result.
	maxLinkedBytes, maxLinkedEntries = 256 << 20, 10_000
	maxLinkDepth                     = 16
)

// linkTargetCollector gathers the unchanged input files that a result's symlinks point to.
type linkTargetCollector struct {
	tree
	workingFolder    *os.Root
	listed           map[location]bool
	remainingBytes   int64
	remainingEntries int
}

// addLinkTargets adds the input files that the result's symlinks point to. Unchanged inputs are normally not
// delivered, so those symlinks would dangle. A symlink whose target is too large is saved for restarts, but
// not delivered.
func (l *listing) addLinkTargets(maxBytes int64) {
	if len(l.Links) == 0 {
		return
	}
	work := l.sources[len(l.sources)-1].root
	accepted := linkTargetCollector{
		workingFolder:    work,
		listed:           l.parentFolders(),
		remainingBytes:   min(maxLinkedBytes, maxBytes-l.diskBytes()),
		remainingEntries: maxLinkedEntries,
	}
	for entry := range l.locations() {
		accepted.listed[entry] = true
	}
	var outside []location
	for _, link := range l.Links {
		loc := location{link.Path, link.Work}
		target := path.Join(path.Dir(link.Path), link.Target)
		if l.isLeftover[loc] || !allowedPath(link.Path) {
			continue
		} else if !staysInside(link.Path, link.Target) {
			outside = append(outside, loc)
			continue
		} else if !link.Work {
			continue
		}
		delete(l.isLeftover, location{target, true})
		candidate := accepted
		candidate.collect(target, 0)
		if candidate.isOverLimit() {
			for entry := range candidate.locations() {
				delete(accepted.listed, entry)
			}
			l.isLeftover[loc] = true
			l.skip(link.Path, linkToInput)
			continue
		}
		l.Files = append(l.Files, candidate.Files...)
		l.Links = append(l.Links, candidate.Links...)
		l.Folders = append(l.Folders, candidate.Folders...)
		accepted.remainingBytes = candidate.remainingBytes
		accepted.remainingEntries = candidate.remainingEntries
	}
	for _, link := range outside[:min(len(outside), maxSkipped)] {
		if file := l.resolveCrossFolderLink(link); file != nil && file.Size <= accepted.remainingBytes {
			file.copyAt, file.CTime = &link, 0
			accepted.remainingBytes -= file.Size
			l.Files = append(l.Files, file)
		}
	}
}

func (t *linkTargetCollector) isOverLimit() bool {
	return len(t.Files) > 0 && t.remainingBytes < 0 || t.remainingEntries < 0
}

// collect adds the file or folder at target, and every symlink that is followed to reach it.
func (t *linkTargetCollector) collect(target string, depth int) {
	if depth > maxLinkDepth || !allowedPath(target) || t.listed[location{target, true}] || t.isOverLimit() {
		return
	}
	names := strings.Split(target, "/")
	for i := range names {
		name := path.Join(names[:i+1]...)
		if text, err := t.workingFolder.Readlink(name); err == nil {
			info, err := t.workingFolder.Lstat(name)
			if err != nil {
				return
			}
			link := inputAttributes(info).link(location{name, true}, t.workingFolder.Name(), text)
			if staysInside(name, link.Target) {
				if t.markListed(name) {
					t.Links = append(t.Links, link)
				}
				t.collect(path.Join(path.Dir(name), link.Target, path.Join(names[i+1:]...)), depth+1)
			}
			return
		}
	}
	switch info, err := t.workingFolder.Lstat(target); {
	case err != nil:
	case info.Mode().IsRegular() && t.markListed(target):
		file := fileOf(t.workingFolder, location{target, true}, info)
		file.setAttributes(inputAttributes(info))
		t.Files = append(t.Files, file)
		t.remainingBytes -= info.Size()
	case info.IsDir() && t.markListed(target):
		t.Folders = append(t.Folders, inputAttributes(info).folder(location{target, true}))
		entries, _ := fs.ReadDir(t.workingFolder.FS(), target)
		for _, entry := range entries {
			t.collect(path.Join(target, entry.Name()), depth)
		}
	}
}

// inputAttributes replaces the ctime, which only tells when this pod unpacked the input, with the earliest one.
func inputAttributes(info fs.FileInfo) attributes {
	found := attributesOf(info)
	found.CTime = 1
	return found
}

// markListed marks an entry as listed, and counts it against maxLinkedEntries. It returns false if the entry
// was already listed.
func (t *linkTargetCollector) markListed(name string) (isNew bool) {
	loc := location{name, true}
	isNew = !t.listed[loc]
	t.listed[loc] = true
	t.remainingEntries--
	return isNew
}

// resolveCrossFolderLink returns the target file of a symlink from the output folder into the working folder,
// or the other way round. It returns nil for any other symlink.
func (l *listing) resolveCrossFolderLink(link location) *treeFile {
	own := l.sources[0]
	other := l.sources[len(l.sources)-1]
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
