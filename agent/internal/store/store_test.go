package store

import (
	"crypto/sha256"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openStore(t *testing.T, dir string) *Store {
	s, err := Open(dir, 0)
	must(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

func reopen(t *testing.T, s *Store) *Store {
	must(t, s.Close())
	return openStore(t, s.dir)
}

func chunkIDOf(text string) ChunkID { return sha256.Sum256([]byte(text)) }

func putChunks(t *testing.T, s *Store, pin string, texts ...string) {
	for _, text := range texts {
		must(t, s.Put(pin, chunkIDOf(text), int64(len(text)), strings.NewReader(text)))
	}
}

// contentsOnDisk returns the sorted contents of all chunks and temporary files in the store.
func contentsOnDisk(s *Store) string {
	var texts []string
	for _, folder := range []string{"parts", "new"} {
		files, _ := filepath.Glob(filepath.Join(s.dir, folder, "*"))
		for _, file := range files {
			text, _ := os.ReadFile(file)
			texts = append(texts, string(text))
		}
	}
	slices.Sort(texts)
	return strings.Join(texts, " ")
}

func TestChunkIsDeletedWithItsLastPinEvenAfterRestart(t *testing.T) {
	s := openStore(t, t.TempDir())
	putChunks(t, s, "saved/a/1", "base", "first")
	putChunks(t, s, "saved/a/2", "base", "second")
	s = reopen(t, s)
	if all, alone := s.PinnedBytes([]string{"saved/"}, false), s.PinnedBytes([]string{"saved/a/1"}, true); all != 15 || alone != 5 {
		t.Errorf("got %d bytes, and %d of the first pin alone", all, alone)
	}
	must(t, s.DropPins("saved/a/1"))
	if got := contentsOnDisk(s); got != "base second" {
		t.Errorf("got %q", got)
	}
	must(t, s.PrunePin("saved/a/2", func(name ChunkID) bool { return name == chunkIDOf("base") }))
	putChunks(t, s, "saved/a/2", "third")
	s = reopen(t, s)
	if contentsOnDisk(s) != "base third" || len(s.Pins(PinFilter{})) != 1 || len(s.ChunkPage("saved/a/2", 0, 9)) != 2 {
		t.Errorf("got %q in %v", contentsOnDisk(s), s.Pins(PinFilter{}))
	}
}

func TestRejectedChunkLeavesNoFile(t *testing.T) {
	s := openStore(t, t.TempDir())
	for code, refused := range map[string]func() error{
		"BLOB_CORRUPT":    func() error { return s.Put("a", chunkIDOf("right"), 5, strings.NewReader("wrong")) },
		"MESSAGE_INVALID": func() error { return s.Put("../a", chunkIDOf("right"), 5, strings.NewReader("right")) },
		"DISK_FULL": func() error {
			s.minFreeBytes = 1 << 60
			defer func() { s.minFreeBytes = 0 }()
			return s.Put("a", chunkIDOf("right"), 5, strings.NewReader("right"))
		},
	} {
		if err := refused(); err == nil || withErrorCode(err, "").Code != code || contentsOnDisk(s) != "" {
			t.Errorf("%s: got %v, and %q on the disk", code, err, contentsOnDisk(s))
		}
	}
}

func TestChunkIsReadableOnlyThroughMatchingPin(t *testing.T) {
	s := openStore(t, t.TempDir())
	putChunks(t, s, "saved/ada/tree1", "hers")
	putChunks(t, s, "given/bob/all", "hers")
	for filter, isAllowed := range map[PinFilter]bool{
		{"saved/ada/", ""}: true, {"saved/ada/", "tree1"}: true, {"saved/ada/", "tree2"}: false, {"saved/bob/", ""}: false,
	} {
		file, _, err := s.OpenPinned(chunkIDOf("hers"), filter)
		file.Close()
		if (err == nil) != isAllowed {
			t.Errorf("%v: got %v", filter, err)
		}
	}
}

func TestAStoreOpensAfterAPowerCut(t *testing.T) {
	s := openStore(t, t.TempDir())
	putChunks(t, s, "torn", "kept", "lost", "unnamed")
	must(t, os.Truncate(s.pinPath("torn"), 2*32+7))
	must(t, os.Remove(s.chunkPath(chunkIDOf("lost"))))
	must(t, os.WriteFile(s.newTempPath(), []byte("half"), 0o600))
	s = reopen(t, s)
	if got := s.ChunkPage(orphansPin, 0, 9); contentsOnDisk(s) != "kept unnamed" || len(got) != 1 || got[0].Name != chunkIDOf("unnamed") {
		t.Errorf("got %q, and the orphans %v", contentsOnDisk(s), got)
	}
	putChunks(t, s, "torn", "lost")
	if got := reopen(t, s).ChunkPage("torn", 0, 9); len(got) != 2 {
		t.Errorf("got %v", got)
	}
}
