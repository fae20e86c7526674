package sealed

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestATreeOpensAsTheFolderThatItWas(t *testing.T) {
	b := newBox(t)
	b.write("run.sh", "#!/bin/sh")
	must(t, os.Chmod(b.path("run.sh"), 0o755))
	b.write("a/b/c", "deep")
	b.write("empty-file", "")
	b.write("large", strings.Repeat("0123456789", 2_000_000))
	b.folder("x/empty")
	b.link("a/link", "../run.sh")
	must(t, os.Chmod(b.path("a"), 0o700)) // A folder that holds others, and one that holds a file.
	must(t, os.Chmod(b.path("a/b"), 0o750))
	root := b.snapshot(NewFolder(b.dir, false), 1<<30).root
	parts := b.index(root).Parts
	b.openWhole(root)
	sameFolders(t, b.dir, b.to)
	if len(b.store.lacks(parts)) < len(parts) {
		t.Error("the contents lie on the disk twice")
	}
	b.openWhole(root)
}

func TestHolesNeitherTravelNorFillTheDisk(t *testing.T) {
	const size = 20 << 30
	b := newBox(t)
	b.write("disk", "begin")
	must(t, os.Truncate(b.path("disk"), size))
	must(t, os.Chtimes(b.path("disk"), day, day))
	got := b.snapshot(NewFolder(b.dir, false), 1<<24)
	if len(got.names) != 4 {
		t.Errorf("sent %d parts, expected the beginning, the hole, index and root", len(got.names))
	}
	b.openWhole(got.root)
	opened, err := os.Stat(filepath.Join(b.to, "disk"))
	must(t, err)
	if taken := opened.Sys().(*syscall.Stat_t).Blocks * 512; opened.Size() != size || taken > 1<<20 {
		t.Errorf("the file has %d bytes and takes %d", opened.Size(), taken)
	}
}

func TestOnlyWhatChangedIsAskedForAgain(t *testing.T) {
	b := newBox(t)
	b.write("keep", strings.Repeat("k", 2<<20))
	b.write("change", strings.Repeat("c", 2<<20))
	folder := NewFolder(b.dir, false)
	got := b.snapshot(folder, 1<<30)
	changed := b.index(got.root).Parts[0]
	b.open(got.root)
	must(t, os.WriteFile(filepath.Join(b.to, "change"), []byte("x"), 0o644))
	must(t, os.MkdirAll(filepath.Join(b.to, "extra/closed"), 0o755))
	must(t, os.WriteFile(filepath.Join(b.to, "extra/closed/file"), nil, 0o644))
	must(t, os.Chmod(filepath.Join(b.to, "extra/closed"), 0))
	if missing := b.open(got.root); !slices.Equal(missing, []string{changed}) {
		t.Fatalf("missing %v", missing)
	}
	b.snapshot(folder, 1<<30)
	b.openWhole(got.root)
	sameFolders(t, b.dir, b.to)
}

func TestMissingPartsAreNamedRootFirst(t *testing.T) {
	b := newBox(t)
	b.write("file", "1")
	got := b.snapshot(NewFolder(b.dir, false), 1<<30)
	parts := map[string][]byte{}
	for _, name := range got.names {
		parts[name], _ = os.ReadFile(b.store.path(name))
		b.store.remove(name)
	}
	for _, name := range []string{got.names[2], got.names[1], got.names[0]} {
		if missing := b.open(got.root); !slices.Equal(missing, []string{name}) {
			t.Fatalf("missing %v, expected %s", missing, name)
		}
		must(t, b.store.Put(name, strings.NewReader(string(parts[name]))))
	}
	b.openWhole(got.root)
}

func TestAUnionTakesTheNewestFileOrElseTheFirstRoots(t *testing.T) {
	b := newBox(t)
	b.write("same", "first")
	b.write("place", "a file")
	b.write("shard", "an old copy")
	first := b.snapshot(NewFolder(b.dir, false), 1<<30).root
	must(t, os.Remove(b.path("place")))
	b.write("same", "second")
	b.write("place/below", "hidden by the first root's file")
	b.write("other", "second")
	b.write("shard", "newer")
	must(t, os.Chtimes(b.path("shard"), day, day.Add(time.Second)))
	second := b.snapshot(NewFolder(b.dir, false), 1<<30).root
	b.open(first, second)
	must(t, os.RemoveAll(b.path("place")))
	b.write("same", "first")
	b.write("place", "a file")
	sameFolders(t, b.dir, b.to)
}

func TestATreeNeverWritesOutsideItsFolder(t *testing.T) {
	b := newBox(t)
	name, part := b.key.Seal([]byte("bad"))
	must(t, b.store.Put(name, strings.NewReader(string(part))))
	file := func(path string) *treeFile {
		return &treeFile{Path: path, Mode: 0o644, Size: 3, Parts: [][3]int64{{0, 0, 3}}}
	}
	for title, index := range map[string]tree{
		"parent":         {Files: []*treeFile{file("../x")}},
		"absolute":       {Files: []*treeFile{file("/tmp/x")}},
		"link":           {Links: []treeLink{{Path: "x", Target: "../.."}}},
		"absolute link":  {Links: []treeLink{{Path: "x", Target: "/etc"}}},
		"chain of links": {Links: []treeLink{{Path: "here", Target: "."}, {Path: "x", Target: "here/.."}}},
		"folder":         {Folders: []treeFolder{{Path: "a/../../x", Mode: 0o755}}},
		"wrong part":     {Files: []*treeFile{{Path: "x", Size: 3, Parts: [][3]int64{{1, 0, 3}}}}},
		"past the part":  {Files: []*treeFile{{Path: "x", Size: 9, Parts: [][3]int64{{0, 0, 9}}}}},
	} {
		index.Version, index.Parts = version, []string{name}
		if _, err := Open(t.Context(), b.key, b.store, []string{b.put(index)}, b.to); err == nil {
			t.Errorf("%s: no error", title)
		}
	}
	// A file below a link: the link was first, so the file has no place.
	outside := t.TempDir()
	must(t, os.Symlink(outside, filepath.Join(b.to, "way")))
	b.open(b.put(tree{Version: version, Parts: []string{name}, Files: []*treeFile{file("way/file")}}))
	if found, _ := os.ReadDir(outside); len(found) > 0 {
		t.Error("wrote through a link")
	}
}

// put stores an index that no snapshot would make.
func (b *box) put(index tree) string {
	name, part := b.key.Seal(encode(index))
	must(b.t, b.store.Put(name, strings.NewReader(string(part))))
	root, part := b.key.Seal(encode(treeRoot{Version: version, Index: []string{name}}))
	must(b.t, b.store.Put(root, strings.NewReader(string(part))))
	return root
}

func TestAStoreTakesOnlyWhatThePartsNamePromises(t *testing.T) {
	b := newBox(t)
	name, part := b.key.Seal([]byte("content"))
	for _, name := range []string{name, "../x", nothing} {
		if err := b.store.Put(name, strings.NewReader("other")); !errors.Is(err, ErrWrongName) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	must(t, b.store.Put(name, strings.NewReader(string(part))))
	if files, _ := os.ReadDir(b.store.dir); len(files) != 1 {
		t.Errorf("%d files are left", len(files))
	}
}
