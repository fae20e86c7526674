package filetest

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Entry is what a script can observe about a file, folder or symlink.
type Entry struct {
	Type fs.FileMode
	Mode uint32
	// Content is a file's size and checksum, or a symlink's target.
	Content string
	// Size is 0 except for a file.
	Size int64
	// FirstName is the first path in the tree that is a hard link to the same file.
	FirstName string
	Inode     uint64
	// Modified and Changed are the mtime and the ctime, in Unix nanoseconds.
	Modified, Changed int64
}

// Tree has the entries of all saved folders, by their paths below the pod's root.
type Tree map[string]Entry

// Paths returns the tree's paths in order.
func (t Tree) Paths() []string { return slices.Sorted(maps.Keys(t)) }

// Files returns the paths of the regular files below a folder, in order.
func (t Tree) Files(folder string) []string {
	return slices.DeleteFunc(t.Paths(), func(name string) bool {
		return t[name].Type != 0 || !strings.HasPrefix(name, folder+"/")
	})
}

// Size returns the total size of the files below some folders.
func (t Tree) Size(folders ...string) (size int64) {
	for _, folder := range folders {
		for _, name := range t.Files(folder) {
			size += t[name].Size
		}
	}
	return size
}

// Filter returns the tree as a scan would find it if it had only the entries to keep.
func (t Tree) Filter(keep func(name string) bool) Tree {
	kept, firstNames := Tree{}, map[uint64]string{}
	for _, name := range t.Paths() {
		if entry := t[name]; keep(name) {
			entry.FirstName = cmp.Or(firstNames[entry.Inode], name)
			kept[name], firstNames[entry.Inode] = entry, entry.FirstName
		}
	}
	return kept
}

// IsBlocked reports whether a file or symlink is at a path, or at one of its parents.
func (t Tree) IsBlocked(name string) bool {
	entry, exists := t[name]
	return name != "." && (exists && !entry.Type.IsDir() || t.IsBlocked(filepath.Dir(name)))
}

// walk visits the entries below a saved folder, except for those of the agent and the busy writer.
func walk(root, folder string, visit func(name string, entry fs.DirEntry) error) error {
	entries, err := os.ReadDir(filepath.Join(root, folder))
	for _, entry := range entries {
		name := folder + "/" + entry.Name()
		// The agent writes these itself: the setup's records, and its Python hooks in the user's site-packages.
		isAgents := strings.HasPrefix(name, "tmp/.dekuper-setup") || name == "root/.local"
		if err != nil || entry.Name() == BusyFolder || isAgents {
			continue
		}
		if err = visit(name, entry); err == nil && entry.IsDir() {
			err = walk(root, name, visit)
		}
	}
	return err
}

// Scan reads the saved folders below root. It leaves out special files, which snapshots do not cover.
func Scan(root string) (Tree, error) { return ScanFolders(root, Folders...) }

// ScanFolders is like Scan, but reads the given folders.
func ScanFolders(root string, folders ...string) (tree Tree, err error) {
	tree = Tree{}
	firstNames := map[uint64]string{}
	visit := func(name string, found fs.DirEntry) (err error) {
		var stat unix.Stat_t
		absolute := filepath.Join(root, name)
		if err := unix.Lstat(absolute, &stat); err != nil {
			return fmt.Errorf("%q: %w", name, err)
		}
		firstNames[stat.Ino] = cmp.Or(firstNames[stat.Ino], name)
		entry := Entry{
			Type: found.Type(), Mode: stat.Mode & 0o7777, FirstName: firstNames[stat.Ino], Inode: stat.Ino,
			Modified: stat.Mtim.Nano(), Changed: stat.Ctim.Nano(),
		}
		switch entry.Type {
		case 0:
			entry.Size = stat.Size
			entry.Content, err = FileContent(absolute)
		case fs.ModeSymlink:
			entry.Content, err = os.Readlink(absolute)
		case fs.ModeDir:
		default:
			return nil
		}
		tree[name] = entry
		return err
	}
	for _, folder := range folders {
		err = cmp.Or(err, walk(root, folder, visit))
	}
	return tree, err
}

// FileContent returns the size and checksum of a file.
func FileContent(name string) (string, error) {
	file, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer file.Close()
	return Content(file)
}

// Content returns the size and checksum of a stream.
func Content(reader io.Reader) (string, error) {
	sum := crc32.NewIEEE()
	size, err := io.Copy(sum, reader)
	return fmt.Sprintf("%d bytes, CRC %08x", size, sum.Sum32()), err
}

// Differences compares the names, types, bytes, modes and links of two trees.
func Differences(got, wanted Tree) (differences []string) {
	report := func(format string, values ...any) { differences = append(differences, fmt.Sprintf(format, values...)) }
	for _, name := range got.Paths() {
		if _, isWanted := wanted[name]; !isWanted {
			report("extra: %q (%.1s)", name, got[name].Type)
		}
	}
	for _, name := range wanted.Paths() {
		original := wanted[name]
		switch entry, exists := got[name]; {
		case !exists:
			report("missing: %q (%.1s %q)", name, original.Type, original.Content)
		case entry.Type != original.Type:
			report("type: %q is %.1s, wanted %.1s", name, entry.Type, original.Type)
		case entry.Content != original.Content:
			report("content: %q has %q, wanted %q", name, entry.Content, original.Content)
		case entry.Mode != original.Mode:
			report("mode: %q (%.1s) has %#o, wanted %#o", name, entry.Type, entry.Mode, original.Mode)
		case entry.FirstName != original.FirstName:
			report("hard link: %q is %q, wanted %q", name, entry.FirstName, original.FirstName)
		}
	}
	return differences
}

func isCheckpoint(name string) bool { return strings.HasPrefix(name, "checkpoint/") }

// Ties maps the inode and ctime of restored entries to a ctime that is the same for all whose ctimes were equal
// when they were saved. Such entries have no order, however often they are restored.
type Ties map[[2]int64]int64

func (e Entry) version() [2]int64 { return [2]int64{int64(e.Inode), e.Changed} }

// TiesOf finds the ties in a restored tree.
func TiesOf(restored, saved Tree) Ties {
	ties, shared := Ties{}, map[bool]map[int64]int64{false: {}, true: {}}
	for _, name := range saved.Paths() {
		times, before := shared[isCheckpoint(name)], saved[name].Changed
		times[before] = cmp.Or(times[before], restored[name].Changed)
		ties[restored[name].version()] = times[before]
	}
	return ties
}

// Apply makes the ctimes of tied entries equal again, unless the entries have changed since.
func (t Ties) Apply(tree Tree) {
	for name, entry := range tree {
		entry.Changed = cmp.Or(t[entry.version()], entry.Changed)
		tree[name] = entry
	}
}

// TimeDifferences compares the mtimes of the entries that both trees have, and the order of their ctimes
// within the checkpoint folder and within the rest.
// Two ctimes may become equal, because many kernels' clocks are coarse.
func TimeDifferences(got, wanted Tree) (differences []string) {
	names := slices.DeleteFunc(wanted.Paths(), func(name string) bool { return got[name] == Entry{} })
	slices.SortStableFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(wanted[a].Changed, wanted[b].Changed), cmp.Compare(got[a].Changed, got[b].Changed))
	})
	previous := map[bool]string{}
	for _, name := range names {
		entry := got[name]
		if entry.Modified != wanted[name].Modified {
			differences = append(differences,
				fmt.Sprintf("mtime: %q (%.1s) has %d, wanted %d", name, entry.Type, entry.Modified, wanted[name].Modified))
		}
		if older := previous[isCheckpoint(name)]; entry.Changed < got[older].Changed {
			differences = append(differences,
				fmt.Sprintf("ctime: %q (%.1s) has become older than %q (%.1s)", name, entry.Type, older, got[older].Type))
		}
		previous[isCheckpoint(name)] = name
	}
	return differences
}
