package sealed

import (
	"os"
	"slices"
	"testing"
)

// restoreAsSecondWorker restores a two-worker checkpoint as the worker with rank 1, and returns the names of
// the restored files.
func restoreAsSecondWorker(t *testing.T, ownShards bool) (b *box, folder *Folder, found []string) {
	b = newBox(t)
	var roots []string
	for _, files := range []string{"shard0.pt meta.json", "shard1.pt"} {
		b.dir = t.TempDir()
		b.writeAll(files)
		roots = append(roots, b.snapshot(NewFolder(b.dir, true), 100).root)
	}
	b.dir = b.to
	folder = NewFolder(b.dir, true)
	missing, _, err := folder.RestoreShare(t.Context(), b.key, b.store, roots, Share{IsOwn: []bool{false, true}, OwnShards: ownShards})
	must(t, err)
	if len(missing) > 0 {
		t.Fatalf("missing %v", missing)
	}
	entries, _ := os.ReadDir(b.dir)
	for _, entry := range entries {
		found = append(found, entry.Name())
	}
	return b, folder, found
}

func TestOtherWorkersShardsTakeNoStorageAndAreNotSavedAgain(t *testing.T) {
	b, folder, found := restoreAsSecondWorker(t, false)
	if !slices.Equal(found, []string{"meta.json", "shard0.pt", "shard1.pt"}) {
		t.Errorf("got %v", found)
	}
	borrowed := folder.BorrowedBytes()
	if files := b.index(b.snapshot(folder, 10).root).Files; len(files) != 1 || files[0].Path != "shard1.pt" {
		t.Errorf("the next checkpoint has %v", files)
	}
	b.rewrite("meta.json", "new")
	if files := b.index(b.snapshot(folder, 100).root).Files; len(files) != 2 || folder.BorrowedBytes() >= borrowed {
		t.Errorf("a file that it has rewritten is not its own: %v", files)
	}
}

func TestOwnShardsRestoresOwnAndUnshardedFiles(t *testing.T) {
	if _, _, found := restoreAsSecondWorker(t, true); !slices.Equal(found, []string{"meta.json", "shard1.pt"}) {
		t.Errorf("got %v", found)
	}
}

func TestShardsForWhichTheDiskHasNoRoomAreLeftOutAndCounted(t *testing.T) {
	defer func(real func(string) int64) { usableDiskBytes = real }(usableDiskBytes)
	for room, want := range map[int64]int64{2 << 40: 0, 1 << 39: 1 << 40} {
		usableDiskBytes = func(string) int64 { return room }
		trees := []*tree{{Files: []*treeFile{{Path: "shard0.pt", Size: 1 << 40}}}, {Files: []*treeFile{{Path: "shard1.pt", Size: 1 << 40}}}}
		got := Share{IsOwn: []bool{false, true}}.selectShards(trees, t.TempDir())
		if got != want || (len(trees[0].Files) == 0) != (want > 0) || len(trees[1].Files) != 1 {
			t.Errorf("room for %d: got %d", room, got)
		}
	}
}

func TestChunksArrivingDuringRestoreGoStraightIntoFiles(t *testing.T) {
	from, to := newBox(t), newBox(t)
	from.writeAll("a b")
	must(t, os.WriteFile(from.path("large"), slices.Repeat([]byte("0123456"), 3<<20), 0o644))
	must(t, os.Chtimes(from.path("large"), day, day))
	root := from.snapshot(NewFolder(from.dir, true), 1<<30).root
	folder := NewFolder(to.dir, true)
	for round := 0; ; round++ {
		missing, err := folder.Restore(t.Context(), to.key, to.store, []string{root})
		must(t, err)
		if len(missing) == 0 {
			break
		}
		if got := to.snapshot(folder, 1<<30); got.root != nothing {
			t.Error("a folder that is being filled was taken for a checkpoint")
		}
		for _, name := range missing {
			part, err := os.Open(from.store.path(name))
			must(t, err)
			must(t, to.store.Put(name, part))
			part.Close()
		}
		if isContent := round == 2; isContent && len(to.store.lacks(missing)) != len(missing) {
			t.Error("a part was stored before it was written")
		}
	}
	sameFolders(t, from.dir, to.dir)
}
