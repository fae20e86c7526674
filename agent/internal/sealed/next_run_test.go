package sealed

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestNewInputsReplaceOldOnesAndKeepGeneratedFiles(t *testing.T) {
	b := newBox(t)
	inputs := Inputs{Dir: b.to}
	open := func() {
		missing, err := inputs.Open(t.Context(), b.key, b.store, b.snapshot(NewFolder(b.dir, false), 1<<20).root)
		must(t, err)
		if len(missing) > 0 {
			t.Fatalf("missing %v", missing)
		}
	}
	for _, name := range []string{"train.py", "old/a", "used/b", "becomes/c"} {
		b.write(name, "1")
	}
	open()
	for _, name := range []string{"model", "used/made"} {
		must(t, os.WriteFile(filepath.Join(b.to, name), nil, 0o644))
	}
	for _, name := range []string{"old", "used", "becomes"} {
		must(t, os.RemoveAll(b.path(name)))
	}
	b.write("train.py", "22")
	b.write("becomes", "a file")
	open()
	got := slices.Sorted(maps.Keys(contents(t, b.to)))
	script, _ := os.ReadFile(filepath.Join(b.to, "train.py"))
	if !slices.Equal(got, []string{".", "becomes", "model", "train.py", "used", "used/made"}) || string(script) != "22" {
		t.Fatalf("the folder has %q, and the script %q", got, script)
	}
}

func TestRestoredVolumeIsNotReadAgain(t *testing.T) {
	b := newBox(t)
	b.write("large", strings.Repeat("a", MaxPart+5))
	b.write("small/a", "aaa")
	b.write("small/b", "bbb")
	before := b.snapshot(NewFolder(b.dir, false), 1<<30)
	volume := NewFolder(b.to, false)
	_, err := volume.Restorer.Restore(t.Context(), b.key, b.store, []string{before.root})
	must(t, err)
	must(t, volume.Restorer.Adopt(b.key, b.store, before.root))
	listed, err := volume.Capturer.list(Wish{})
	must(t, err)
	defer listed.close()
	if unread := unsentPieces(listed.Files, func(id identity) bool { return volume.saved.chunks[id].name != "" }); len(unread) > 0 {
		t.Errorf("it would read %s again", unread[0].file.Path)
	}
	if same := b.snapshot(volume, 1<<30, before.tree...); same.root != before.root {
		t.Fatalf("it has sent %v", same.names)
	}
	must(t, os.Remove(filepath.Join(b.to, "small/a")))
	if files := b.index(b.snapshot(volume, 1<<30, before.tree...).root).Files; len(files) != 2 {
		t.Fatalf("it has %d files after one of three was removed", len(files))
	}
}

func TestACacheIsKeptWholeOrNotAtAll(t *testing.T) {
	b := newBox(t)
	b.write("a", "small")
	b.write("b", strings.Repeat("large", 100))
	var out bytes.Buffer
	_, err := NewFolder(b.dir, false).Capturer.Snapshot(t.Context(), b.key, &out, Wish{MaxBytes: 100, IsWhole: true})
	must(t, err)
	if got := b.receive(&out); got.root != nothing || len(got.tree) > 0 {
		t.Fatalf("it has sent %+v", got)
	}
}
