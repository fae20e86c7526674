package sealed

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
)

// tree is the index of a folder, as it is sealed.
type tree struct {
	Version int          `json:"version"`
	Parts   []string     `json:"parts"` // hold the files' contents
	Files   []*treeFile  `json:"files"`
	Links   []treeLink   `json:"links"`
	Folders []treeFolder `json:"folders"` // empty ones, and others whose mode is not that of plainFolder
	Skipped []treeSkip   `json:"skipped"`
	Unnamed int          `json:"unnamed"` // entries that are not delivered and not in Skipped
	// Shadowed has the entries of the working folder whose paths the output folder has too. They are restored, but not delivered.
	Shadowed *shadowed `json:"shadowed,omitempty"`
	PodOnly  *podOnly  `json:"podOnly,omitempty"`
	// Restorable counts the entries at the end of Skipped and Unnamed that are only missing from a result.
	Restorable int `json:"restorable,omitempty"`
	// VolumePaths is set in the output of a run with several workers and a volume.
	VolumePaths *volumePaths `json:"volumePaths,omitempty"`

	deleted     []location // See deletion.
	undelivered []treeSkip // See complete.
	specials    []location // The pipes and sockets of a listing.
}

type shadowed struct {
	Files   []*treeFile  `json:"files"`
	Links   []treeLink   `json:"links"`
	Folders []treeFolder `json:"folders"`
}

// all returns the entries that a pod gets.
func (t *tree) all() *tree { return t.PodOnly.mergeInto(t.withShadowed()) }

// withShadowed returns the tree with its shadowed entries among the others.
func (t *tree) withShadowed() *tree {
	more := cmp.Or(t.Shadowed, &shadowed{})
	return &tree{
		Version: t.Version, Parts: t.Parts, deleted: slices.Clone(t.deleted),
		Files: slices.Concat(t.Files, more.Files), Links: slices.Concat(t.Links, more.Links), Folders: slices.Concat(t.Folders, more.Folders),
	}
}

// only returns the entries that pass a test, shadowed ones too.
func (t *tree) only(passes func(location) bool) *tree {
	some := t.all()
	some.Files = slices.DeleteFunc(some.Files, func(file *treeFile) bool { return !passes(file.location()) })
	some.Links = slices.DeleteFunc(some.Links, func(link treeLink) bool { return !passes(location{link.Path, link.Work}) })
	some.Folders = slices.DeleteFunc(some.Folders, func(folder treeFolder) bool { return !passes(location{folder.Path, folder.Work}) })
	some.deleted = slices.DeleteFunc(some.deleted, func(entry location) bool { return !passes(entry) })
	return some
}

// locations yields the tree's folders, and then its links and files.
func (t *tree) locations() iter.Seq[location] {
	return func(yield func(location) bool) {
		goesOn := true
		for _, folder := range t.Folders {
			goesOn = goesOn && yield(location{folder.Path, folder.Work})
		}
		for _, link := range t.Links {
			goesOn = goesOn && yield(location{link.Path, link.Work})
		}
		for _, file := range t.Files {
			goesOn = goesOn && yield(file.location())
		}
	}
}

// location is a path in the working folder, or else in the folder that the tree is made of.
type location struct {
	path   string
	isWork bool
}

func (f *treeFile) location() location  { return location{f.Path, f.Work} }
func (l treeLink) location() location   { return location{l.Path, l.Work} }
func (f treeFolder) location() location { return location{f.Path, f.Work} }

type treeFile struct {
	Path  string     `json:"path"`
	Mode  uint32     `json:"mode"`
	MTime int64      `json:"mtime"` // Unix time, milliseconds
	Size  int64      `json:"size"`
	Parts [][3]int64 `json:"parts"` // number of the part, offset in its plain bytes, length
	exact
	// HardLink is the same for all names of one file, and 0 if it has only one.
	HardLink uint32 `json:"hardLink,omitempty"`
	// Work: it lies in the working folder.
	Work bool `json:"work,omitempty"`
	// Unfinished: a program was writing it, so it is a log or half of a file.
	Unfinished bool `json:"unfinished,omitempty"`
	// BySetup: the setup script wrote it, and the command has not changed it.
	BySetup bool `json:"bySetup,omitempty"`
	// Rank is the only worker that gets this input. nil: all do.
	Rank *int32 `json:"rank,omitempty"`
	// In a volume: see stamps.go.
	By  string `json:"by,omitempty"`
	Sum string `json:"sum,omitempty"`

	// While it is read:
	root            *os.Root
	room            int64 // Size without holes.
	sparse          bool
	unreadable      bool
	hasSeveralNames bool
	isMovedInput    bool // It is unchanged, but its folder was renamed.
	listed          stamp
	content         contentSum
	digests         []byte     // Of its pieces, for the manifest.
	wasRead         bool       // False if all its parts are those of the last snapshot.
	sample          uint32     // See savedCopy.
	isBulk          bool       // See markBulk.
	isOpen          bool       // For writing.
	variant         uint64     // Tells versions apart whose size and date may be the same. Usually 0.
	earlier         *savedCopy // See keepLastVersions.
	held            *heldFile  // nil: it is read by its path.
	copyAt          *location  // The link whose place it takes: see addLinkTargets.
	// While it is written:
	isBorrowed bool     // See Share.
	isPresent  bool     // The folder has it already.
	left       int32    // Pieces that are not written.
	names      []string // Of the tree's parts.
}

// rights are the permission bits that the file gets. We must be able to read it again.
func (f *treeFile) rights() os.FileMode { return os.FileMode(f.Mode)&0o777 | 0o400 }

type treeLink struct {
	Path   string `json:"path"`
	Target string `json:"target"`
	Work   bool   `json:"work,omitempty"`
	Rank   *int32 `json:"rank,omitempty"`
	By     string `json:"by,omitempty"`
	MTime  int64  `json:"mtime,omitempty"`
	exact

	absolute string // The link's own text, if Target was made relative.
}

// plainFolder is the mode of folders that follow from the files' paths.
const plainFolder = 0o755

type treeFolder struct {
	Path  string `json:"path"`
	Mode  uint32 `json:"mode"`
	Work  bool   `json:"work,omitempty"`
	By    string `json:"by,omitempty"`
	MTime int64  `json:"mtime,omitempty"`
	exact
	// Implied marks a folder that is not empty. A restore sets its mode and date, but creates it only for its
	// entries, because a script would take an empty `repo` or `dataset` for a complete one.
	Implied bool `json:"implied,omitempty"`
}

type treeSkip struct {
	Path   string `json:"path"`
	Reason string `json:"reason"`
}

// treeRoot is the one part whose name stands for the tree.
type treeRoot struct {
	Version int      `json:"version"`
	Index   []string `json:"index"`
	Files   int      `json:"files"`
	Size    int64    `json:"size"`
	// Manifest is set for an output.
	Manifest *manifest `json:"manifest,omitempty"`
}

func encode(value any) []byte {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(err) // these types always encode
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

func (t *tree) formatVersion() int     { return t.Version }
func (r *treeRoot) formatVersion() int { return r.Version }

func decode(plain []byte, into interface{ formatVersion() int }) error {
	if err := json.Unmarshal(plain, into); err != nil {
		return fmt.Errorf("a tree cannot be read: %w", err)
	}
	if into.formatVersion() != version {
		return fmt.Errorf("a tree has version %d, expected %d", into.formatVersion(), version)
	}
	return nil
}

// check returns an error for an index that would write outside its folder.
func (t *tree) check() error {
	if err := t.PodOnly.check(); err != nil {
		return err
	}
	t = t.withShadowed()
	for _, file := range t.Files {
		if file == nil {
			return errors.New("the tree has an empty entry")
		}
		if !allowedPath(file.Path) || !file.fits(len(t.Parts)) {
			return fmt.Errorf("the tree's file %q is not allowed, or its parts do not add up", file.Path)
		}
	}
	for _, link := range t.Links {
		if !allowedPath(link.Path) || !staysInside(link.Path, link.Target) {
			return fmt.Errorf("the tree's link %q to %q leads outside", link.Path, link.Target)
		}
	}
	for _, folder := range t.Folders {
		if !allowedPath(folder.Path) {
			return fmt.Errorf("the tree's folder %q is not allowed", folder.Path)
		}
	}
	return checkNames(t.Parts)
}

func (f *treeFile) fits(parts int) bool {
	left := f.Size
	for _, piece := range f.Parts {
		number, offset, length := piece[0], piece[1], piece[2]
		if number < 0 || number >= int64(parts) || offset < 0 || length < 0 || offset > MaxPart || length > MaxPart {
			return false
		}
		left -= length
	}
	return left == 0
}

func checkNames(names []string) error {
	for _, name := range names {
		if !partName.MatchString(name) {
			return fmt.Errorf("the tree refers to %q, which is no name of a part", name)
		}
	}
	return nil
}
