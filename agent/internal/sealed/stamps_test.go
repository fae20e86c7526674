package sealed

import (
	"bytes"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func (b *box) snapshotWithStamp(volume *Folder, stamp string, have ...string) sent {
	b.t.Helper()
	var out bytes.Buffer
	_, err := volume.Capturer.Snapshot(b.t.Context(), b.key, &out, Wish{MaxBytes: 1 << 30, Have: have, Stamp: stamp})
	must(b.t, err)
	return b.receive(&out, have...)
}

func (b *box) expectStamps(saved sent, want map[string]string) {
	b.t.Helper()
	got := map[string]string{}
	b.index(saved.root).forEachEntry(func(name string, entry stamped, _ *string, _ *treeFile) { got[name] = entry.savedBy })
	if !maps.Equal(got, want) {
		b.t.Fatalf("the stamps are %v, expected %v", got, want)
	}
}

// writeLater is like write, but gives the file a modification time one hour later.
func (b *box) writeLater(name, content string) {
	b.write(name, content)
	must(b.t, os.Chtimes(b.path(name), day, day.Add(time.Hour)))
}

func (b *box) restoreVolume(volume *Folder, key *Key, root, by string) {
	b.t.Helper()
	missing, err := volume.Restorer.RestoreVolume(b.t.Context(), key, b.store, root, by)
	must(b.t, err)
	if len(missing) > 0 {
		b.t.Fatalf("it lacks %v", missing)
	}
}

// withEmptyFolder returns a test fixture that shares this one's key and store, but has a new, empty folder.
func (b *box) withEmptyFolder() *box { return &box{b.t, b.key, b.t.TempDir(), b.store, b.to} }

func TestASaveStampsOnlyWhatHasChanged(t *testing.T) {
	b := newBox(t)
	large := strings.Repeat("a", MaxPart+5)
	for name, content := range map[string]string{"stays": "1", "same": "2", "edited": "3", "large": large, "tail": large} {
		b.write(name, content)
	}
	b.link("last", "stays")
	b.folder("empty")
	volume := NewVolume(b.dir)
	first := b.snapshotWithStamp(volume, "one")
	if again := b.snapshotWithStamp(volume, "two", first.tree...); again.root != first.root {
		t.Fatal("an unchanged volume has another root")
	}
	b.writeLater("same", "2")
	b.writeLater("edited", "4")
	b.writeLater("large", large)
	b.writeLater("tail", large[1:]+"b")
	must(t, os.Remove(b.path("last")))
	b.link("last", "edited")
	b.expectStamps(b.snapshotWithStamp(volume, "two", first.tree...), map[string]string{
		"stays": "one", "same": "one", "large": "one", "empty": "one", "edited": "two", "tail": "two", "last": "two",
	})
}

func TestAFileThatReturnsToAnEmptiedVolumeIsNew(t *testing.T) {
	b := newBox(t)
	b.write("a", "1")
	volume := NewVolume(b.dir)
	b.snapshotWithStamp(volume, "one")
	must(t, os.Remove(b.path("a")))
	b.snapshotWithStamp(volume, "two")
	b.write("a", "1")
	b.expectStamps(b.snapshotWithStamp(volume, "three"), map[string]string{"a": "three"})
}

func TestRestoredFileGetsNewStampWhenItsFolderReplacesAnother(t *testing.T) {
	b := newBox(t)
	b.write("best/weights", "1")
	b.write("latest/weights", "2")
	saved := b.snapshotWithStamp(NewVolume(b.dir), "one")
	next := b.withEmptyFolder()
	volume := NewVolume(next.dir)
	next.restoreVolume(volume, b.key, saved.root, "")
	must(t, os.RemoveAll(next.path("best")))
	must(t, os.Rename(next.path("latest"), next.path("best")))
	next.expectStamps(next.snapshotWithStamp(volume, "two", saved.tree...), map[string]string{"best/weights": "two"})
}

func TestUnchangedVolumeKeepsItsRoot(t *testing.T) {
	b := newBox(t)
	b.write("deep/a", "1")
	b.folder("empty")
	saved := b.snapshotWithStamp(NewVolume(b.dir), "writer")
	reader := b.withEmptyFolder()
	volume := NewVolume(reader.dir)
	reader.restoreVolume(volume, b.key, saved.root, "")
	if got := reader.snapshotWithStamp(volume, "reader", saved.tree...); got.root != saved.root {
		t.Fatalf("it has sent %v", got.names)
	}
}

func TestAVolumeOfAnEarlierReleaseGetsTheStampOfItsSave(t *testing.T) {
	b := newBox(t)
	b.write("old", "1")
	saved := b.snapshotWithStamp(NewVolume(b.dir), "")
	next := b.withEmptyFolder()
	volume := NewVolume(next.dir)
	next.restoreVolume(volume, b.key, saved.root, "earlier")
	next.write("new", "2")
	next.expectStamps(next.snapshotWithStamp(volume, "now"), map[string]string{"old": "earlier", "new": "now"})
}

func TestReusedVolumeGetsNewerTreeAndKeepsUntrackedFiles(t *testing.T) {
	b := newBox(t)
	b.write("gone/a", "1")
	b.write("edited", "1")
	kept := NewVolume(b.dir)
	b.snapshotWithStamp(kept, "one")
	b.write("by-hand", "1")
	elsewhere := b.withEmptyFolder()
	elsewhere.writeLater("edited", "2")
	b.restoreVolume(kept, b.key, elsewhere.snapshotWithStamp(NewVolume(elsewhere.dir), "two").root, "")
	b.expectStamps(b.snapshotWithStamp(kept, "three"), map[string]string{"edited": "two", "by-hand": "three"})
	if content, _ := os.ReadFile(b.path("edited")); string(content) != "2" {
		t.Fatalf("it has %q", content)
	}
}

func TestAMergedTreeOpensWithTheKeysOfBothProviders(t *testing.T) {
	here := newBox(t)
	there := here.withEmptyFolder()
	var err error
	there.key, err = NewKey(bytes.Repeat([]byte{3}, 32), bytes.Repeat([]byte{4}, 32))
	must(t, err)
	here.write("a", "same")
	there.writeLater("b", "same")
	own := here.snapshotWithStamp(NewVolume(here.dir), "here")
	merged, far := here.index(own.root), there.index(there.snapshotWithStamp(NewVolume(there.dir), "there").root)
	if merged.Files[0].Sum == "" || merged.Files[0].Sum != far.Files[0].Sum {
		t.Fatalf("equal files have the sums %q and %q", merged.Files[0].Sum, far.Files[0].Sum)
	}
	far.Files[0].Parts[0][0] = 1
	merged.Files, merged.Parts = append(merged.Files, far.Files...), append(merged.Parts, far.Parts...)
	var out bytes.Buffer
	root, err := newSnapshot(here.key, &out, nil, nil).sendIndex(merged)
	must(t, err)
	must(t, writeFrame(&out, root, 0, nil))
	here.receive(&out)

	next, both := here.withEmptyFolder(), *here.key
	both.Others = []*Key{there.key}
	volume := NewVolume(next.dir)
	next.restoreVolume(volume, &both, root, "")
	saved := next.snapshotWithStamp(volume, "next", own.tree...)
	next.expectStamps(saved, map[string]string{"a": "here", "b": "there"})
	if slices.Contains(saved.tree, far.Parts[0]) {
		t.Fatal("the save has a part of the other provider's key")
	}
}
