package sealed

import (
	"os"
	"reflect"
	"slices"
	"strings"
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
	missing, _, err := folder.Restorer.RestoreShare(t.Context(), b.key, b.store, roots, Share{IsOwn: []bool{false, true}, OwnShards: ownShards})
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
	borrowed := folder.Restorer.BorrowedBytes()
	if files := b.index(b.snapshot(folder, 10).root).Files; len(files) != 1 || files[0].Path != "shard1.pt" {
		t.Errorf("the next checkpoint has %v", files)
	}
	b.rewrite("meta.json", "new")
	if files := b.index(b.snapshot(folder, 100).root).Files; len(files) != 2 || folder.Restorer.BorrowedBytes() >= borrowed {
		t.Errorf("a file that it has rewritten is not its own: %v", files)
	}
}

func TestOwnShardsRestoresOwnAndUnshardedFiles(t *testing.T) {
	if _, _, found := restoreAsSecondWorker(t, true); !slices.Equal(found, []string{"meta.json", "shard1.pt"}) {
		t.Errorf("got %v", found)
	}
}

// selectAsSecondWorker gives each file 1 TiB. A bar separates the files of two workers.
func selectAsSecondWorker(files string, ownShards bool, dir string, roomTiB int64) (report Restored, kept int) {
	defer func(real func(string) int64) { usableDiskBytes = real }(usableDiskBytes)
	usableDiskBytes = func(string) int64 { return roomTiB << 40 }
	share, trees := Share{OwnShards: ownShards}, []*tree{}
	for rank, names := range strings.Split(files, "|") {
		index := &tree{}
		for name := range strings.FieldsSeq(names) {
			index.Files = append(index.Files, &treeFile{Path: name, Size: 1 << 40})
		}
		share.IsOwn, trees = append(share.IsOwn, rank == 1), append(trees, index)
	}
	report = share.selectShards(trees, func() int64 { return bytesWithoutRoom(trees, dir) })
	return report, len(unionOf(trees, dir).files)
}

func TestEveryOmittedShardIsReported(t *testing.T) {
	const dcp = "s/.metadata s/__0_0.distcp rng0|s/__1_0.distcp rng1"
	for name, row := range map[string]struct {
		files     string
		ownShards bool
		roomTiB   int64
		kept      int
		want      Restored
	}{
		"enough room":           {"a0|a1", false, 1, 2, Restored{}},
		"a short disk":          {"a0|a1|a2", false, 1, 1, Restored{2 << 40, []string{"a0", "a2"}, ""}},
		"one path from all":     {"a0 model|a1 model|a2 model", false, 2, 4, Restored{}},
		"own shards":            {"a0 model|a1 model", true, 0, 2, Restored{0, []string{"a0"}, ""}},
		"no shard of its own":   {"a0|b|a2", true, 9, 1, Restored{0, []string{"a0", "a2"}, ""}},
		"torch":                 {dcp, true, 2, 4, Restored{0, []string{"rng0"}, "s/*.distcp"}},
		"torch on a short disk": {dcp, true, 1, 3, Restored{2 << 40, []string{"rng0", "s/__0_0.distcp"}, ""}},
		"dekuper.torch": {
			strings.ReplaceAll(dcp, "s/", "dekuper-0/"), true, 9, 3, Restored{0, []string{"dekuper-0/__0_0.distcp", "rng0"}, ""},
		},
	} {
		got, kept := selectAsSecondWorker(row.files, row.ownShards, t.TempDir(), row.roomTiB)
		if !reflect.DeepEqual(got, row.want) || kept != row.kept {
			t.Errorf("%s: got %+v and %d files", name, got, kept)
		}
	}
}

func TestShardsOfAnOlderSaveCountAsRoom(t *testing.T) {
	b := newBox(t)
	b.write("old/a0", "")
	must(t, os.Truncate(b.path("old/a0"), 1<<40))
	if got, kept := selectAsSecondWorker("new/a0|new/a1", false, b.dir, 0); kept != 2 {
		t.Errorf("got %+v", got)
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
		missing, err := folder.Restorer.Restore(t.Context(), to.key, to.store, []string{root})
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
