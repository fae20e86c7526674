package sealed

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	maxSkipped = 1_000
	// The limits of one tree, as in packages/protocol/src/sealed/limits.ts.
	maxEntries      = 1 << 22
	maxAllPathBytes = 1 << 29
	maxIndexParts   = 256
)

// Reasons why an entry is not in the tree.
const (
	tooLarge     = "too-large"
	badName      = "name"
	special      = "special"
	unreadable   = "unreadable"
	linkOutside  = "link-outside"
	unfinished   = "unfinished"
	linkToInput  = "link-to-input"
	noRoom       = "no-room"
	tooManyFiles = "too-many-files"
	leftBehind   = "left-behind"
	otherWorker  = "other-worker"
	earlierPod   = "earlier-pod"
	searchCut    = "search-cut"
)

// madeByTools are folders that tools create and can create again.
var madeByTools = []string{".cache", ".git", ".ipynb_checkpoints", ".venv", "__pycache__", "node_modules", "venv"}

// standInEnvironment is where a task's setup points the paths of the user's virtual environments. It must match
// packages/project/src/inference/stand-ins.ts.
const standInEnvironment = "/tmp/.dekuper-install/stand-in"

// standInShared is where it points the project's symlinks into a lab's shared folders.
const standInShared = standInEnvironment + "/shared/"

// listing has the entries of a folder and of its working folder. Its files have no parts yet.
type listing struct {
	tree
	sources      []source
	opens        bool // Makes unreadable files readable, such as those with mode 000.
	seen         map[location]bool
	filled       map[location]bool // Folders that hold something.
	dropBorrowed func(*listing)
	isOutdated   func(name string, info os.FileInfo) bool
	leftovers    *leftovers
	isLeftover   map[location]bool // The entries that are restored, but not delivered.
	area         *Area
	held         []*heldFile
	pathBytes    int // Of all entries, with the targets of links.
	excluded     *exclusions
	provenance   *provenance
	// isVolume leaves out what a merge of volumes would lose: ctimes, and entries that only a pod can have.
	isVolume bool

	inheritedOutput places
	// setupEnded is zero until the command has started.
	setupEnded time.Time

	start startLayout
	// foreignFolders were not at their paths at the start, so all their entries count as new. changedFolders
	// may have lost entries.
	foreignFolders, changedFolders map[string]bool
}

// source is a folder of a listing: see add.
type source struct {
	root   *os.Root
	isWork bool
	since  time.Time
	area   *Area
}

func (s source) skips(folder string) bool {
	if s.area != nil {
		return s.area.skips(folder)
	}
	return folder == staging || folder == InheritedFolder || !s.since.IsZero() && slices.Contains(madeByTools, path.Base(folder))
}

// place returns the folder's path as the task sees it.
func (s source) place() string {
	if s.area != nil {
		return s.area.Place
	}
	return s.root.Name()
}

func (l *listing) isCrowded() bool {
	return l.area != nil && max(len(l.Files)+len(l.Links), len(l.Folders)/2) > cmp.Or(l.area.maxFiles, maxPrivateFiles)
}

func (l *listing) open(dir string, isWork bool, since time.Time) (source, error) {
	root, err := os.OpenRoot(dir)
	from := source{root, isWork, since, l.area}
	if err == nil {
		l.sources = append(l.sources, from)
	}
	return from, err
}

// add lists the entries of dir that are not listed yet. With a time, it lists only entries that have changed
// since, except those created by tools.
func (l *listing) add(dir string, isWork bool, since time.Time) error {
	from, err := l.open(dir, isWork, since)
	if err != nil {
		return err
	}
	return fs.WalkDir(anyNames{from.root}, ".", func(name string, entry fs.DirEntry, err error) error {
		if name == "." {
			return err
		}
		if err != nil { // The folder is not readable, or was just removed.
			if l.area == nil {
				l.skip(name, unreadable)
			}
			return nil
		}
		if l.isCrowded() {
			return fs.SkipAll
		}
		return l.visit(from, name, entry)
	})
}

// visit lists one entry. It returns fs.SkipDir for a folder whose entries do not count.
func (l *listing) visit(from source, name string, entry fs.DirEntry) error {
	root, isWork, since := from.root, from.isWork, from.since
	at := location{name, isWork}
	l.filled[location{path.Dir(name), isWork}] = true
	if entry.IsDir() && from.skips(name) {
		return fs.SkipDir
	}
	if l.excluded.has(at, entry.IsDir()) {
		return skipFolder(entry)
	}
	info, err := entry.Info()
	if err != nil {
		return nil
	}
	if info.IsDir() {
		l.noteFolder(from, name, info)
	}
	isChanged := changedAt(info).After(since)
	isNew := (isChanged || l.wasMoved(name, info)) && !l.provenance.isPristine(name, info)
	kind, target := info.Mode().Type(), ""
	if kind == fs.ModeSymlink {
		if target, err = root.Readlink(name); err != nil {
			return nil // It was just removed.
		}
	}
	isLeftover := !isNew && !l.seen[at] && l.leftovers.has(name, info)
	isBySetup := isWork && isChanged && l.provenance.isBySetup(info, l.setupEnded)
	if l.opens && (isNew || entry.IsDir()) && unlock(root, name, info) {
		if unlocked, err := root.Lstat(name); err == nil {
			l.provenance.recordUnlocked(name, info, unlocked, isNew)
			l.provenance.recordBySetup(stampOf(unlocked), isBySetup)
			info = unlocked
		}
	}
	if isLeftover {
		isNew, l.isLeftover[at] = true, true
	}
	reason := ""
	switch {
	case l.area != nil && (!isNew || !l.area.holds(name, info, target)):
	case isWork && (strings.HasSuffix(target, standInEnvironment) || strings.Contains(target, standInShared)):
	case !l.allows(name):
		reason = badName
	case !isNew || l.seen[at] || !isWork && l.isOutdated(name, info):
	case !l.takeRoom(len(name) + len(target)):
		reason = tooLarge
	case kind == fs.ModeDir:
		l.Folders = append(l.Folders, l.attributesOf(info).folder(at))
	case kind != 0 && kind != fs.ModeSymlink:
		reason = special
		l.specials = append(l.specials, at)
		if isWork && l.start.has(name) {
			l.addDeletion(name)
		}
	case kind == fs.ModeSymlink:
		if link := l.attributesOf(info).link(at, from.place(), target); l.isVolume && !staysInside(name, link.Target) {
			reason = linkOutside
		} else {
			l.Links = append(l.Links, link)
		}
	default:
		file := fileOf(root, at, info)
		file.setAttributes(l.attributesOf(info))
		file.isMovedInput = !isChanged && !isLeftover && l.area == nil
		file.BySetup = isBySetup
		l.Files = append(l.Files, file)
	}
	if isWork && since.IsZero() { // Staged entries will replace those of the working folder.
		l.seen[at] = true
	}
	if reason != "" {
		l.skip(name, reason)
		return skipFolder(entry)
	}
	return nil
}

// allows reports whether the listing's tree can have an entry with this path.
func (l *listing) allows(name string) bool {
	if l.isVolume {
		return allowedPath(name)
	} else if l.area != nil {
		name = l.area.prefix() + name
	}
	return len(name) <= maxPodPathBytes
}

func (l *listing) attributesOf(info fs.FileInfo) attributes {
	found := l.provenance.attributesOf(info)
	if l.isVolume {
		found.CTime = 0
	}
	return found
}

// takeRoom tells whether the tree can have one more entry, and counts its path.
func (l *listing) takeRoom(pathBytes int) bool {
	if len(l.Files)+len(l.Links)+len(l.Folders)+len(l.deleted) >= maxEntries || l.pathBytes+pathBytes > maxAllPathBytes {
		return false
	}
	l.pathBytes += pathBytes
	return true
}

// fileOf describes a file whose content is not read yet.
func fileOf(root *os.Root, at location, info fs.FileInfo) *treeFile {
	file := &treeFile{
		Path: at.path, Size: info.Size(), Parts: [][3]int64{},
		Work: at.isWork, root: root, listed: stampOf(info), hasSeveralNames: hasSeveralNames(info),
	}
	file.setAttributes(attributesOf(info))
	file.measure(info)
	return file
}

func (l *listing) isEmpty() bool {
	hasEmptyFolder := slices.ContainsFunc(l.Folders, func(folder treeFolder) bool { return !l.filled[location{folder.Path, folder.Work}] })
	return len(l.Files)+len(l.Links)+len(l.Skipped)+len(l.deleted) == 0 && !hasEmptyFolder
}

func (l *listing) close() {
	l.release()
	for _, from := range l.sources {
		from.root.Close()
	}
}

func (t *tree) skip(name, reason string) {
	entry := treeSkip{strings.ToValidUTF8(name, "\ufffd"), reason}
	if len(t.Skipped) < maxSkipped {
		t.Skipped = append(t.Skipped, entry)
		return
	}
	t.Unnamed++
	// Clients judge a result by the named entries, so a thousand sockets must not hide a model.
	if at := slices.IndexFunc(t.Skipped, treeSkip.hasNoData); at >= 0 && !entry.hasNoData() && reason != linkOutside {
		t.Skipped[at] = entry
	}
}

func (s treeSkip) hasNoData() bool { return s.Reason == special || s.Reason == linkToInput }

// unlock makes an unreadable entry readable. It reports whether it has changed the mode.
func unlock(root *os.Root, name string, info fs.FileInfo) bool {
	needed := ownerAccess(info)
	return info.Mode()&needed != needed && root.Chmod(name, info.Mode()|needed) == nil
}

// changedAt is when a file's content, name or rights last changed. Programs cannot set it, as they can the other times.
func changedAt(info fs.FileInfo) time.Time {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return time.Unix(stat.Ctim.Unix())
	}
	return info.ModTime()
}

func skipFolder(entry fs.DirEntry) error {
	if entry.IsDir() {
		return fs.SkipDir
	}
	return nil
}
