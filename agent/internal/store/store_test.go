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

func open(t *testing.T, dir string) *Store {
	s, err := Open(dir, 0)
	must(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

func reopen(t *testing.T, s *Store) *Store {
	must(t, s.Close())
	return open(t, s.dir)
}

func nameOf(text string) Name { return sha256.Sum256([]byte(text)) }

func put(t *testing.T, s *Store, pin string, texts ...string) {
	for _, text := range texts {
		must(t, s.Put(pin, nameOf(text), int64(len(text)), strings.NewReader(text)))
	}
}

// onDisk returns the contents of all chunks and drafts, sorted.
func onDisk(s *Store) string {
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

func TestAChunkGoesWithItsLastPinAlsoAfterARestart(t *testing.T) {
	s := open(t, t.TempDir())
	put(t, s, "saved/a/1", "base", "first")
	put(t, s, "saved/a/2", "base", "second")
	s = reopen(t, s)
	if all, alone := s.Bytes([]string{"saved/"}, false), s.Bytes([]string{"saved/a/1"}, true); all != 15 || alone != 5 {
		t.Errorf("got %d bytes, and %d of the first pin alone", all, alone)
	}
	must(t, s.Drop("saved/a/1"))
	if got := onDisk(s); got != "base second" {
		t.Errorf("got %q", got)
	}
	must(t, s.Keep("saved/a/2", func(name Name) bool { return name == nameOf("base") }))
	put(t, s, "saved/a/2", "third")
	if s = reopen(t, s); onDisk(s) != "base third" || len(s.Pins(Scope{})) != 1 || len(s.Page("saved/a/2", 0, 9)) != 2 {
		t.Errorf("got %q in %v", onDisk(s), s.Pins(Scope{}))
	}
}

func TestWhatIsRefusedLeavesNothing(t *testing.T) {
	s := open(t, t.TempDir())
	for code, refused := range map[string]func() error{
		"BLOB_CORRUPT":    func() error { return s.Put("a", nameOf("right"), 5, strings.NewReader("wrong")) },
		"MESSAGE_INVALID": func() error { return s.Put("../a", nameOf("right"), 5, strings.NewReader("right")) },
		"DISK_FULL": func() error {
			s.minFree = 1 << 60
			defer func() { s.minFree = 0 }()
			return s.Put("a", nameOf("right"), 5, strings.NewReader("right"))
		},
	} {
		if err := refused(); err == nil || failureOf(err, "").Code != code || onDisk(s) != "" {
			t.Errorf("%s: got %v, and %q on the disk", code, err, onDisk(s))
		}
	}
}

func TestAChunkIsReadOnlyThroughAPinOfTheScope(t *testing.T) {
	s := open(t, t.TempDir())
	put(t, s, "saved/ada/tree1", "hers")
	put(t, s, "given/bob/all", "hers")
	for scope, isAllowed := range map[Scope]bool{
		{"saved/ada/", ""}: true, {"saved/ada/", "tree1"}: true, {"saved/ada/", "tree2"}: false, {"saved/bob/", ""}: false,
	} {
		file, _, err := s.Read(nameOf("hers"), scope)
		if file.Close(); (err == nil) != isAllowed {
			t.Errorf("%v: got %v", scope, err)
		}
	}
}

func TestAStoreOpensAfterAPowerCut(t *testing.T) {
	s := open(t, t.TempDir())
	put(t, s, "torn", "kept", "lost", "unnamed")
	must(t, os.Truncate(s.pinPath("torn"), 2*32+7))
	must(t, os.Remove(s.path(nameOf("lost"))))
	must(t, os.WriteFile(s.draft(), []byte("half"), 0o600))
	s = reopen(t, s)
	if got := s.Page(orphans, 0, 9); onDisk(s) != "kept unnamed" || len(got) != 1 || got[0].Name != nameOf("unnamed") {
		t.Errorf("got %q, and the orphans %v", onDisk(s), got)
	}
	put(t, s, "torn", "lost")
	if got := reopen(t, s).Page("torn", 0, 9); len(got) != 2 {
		t.Errorf("got %v", got)
	}
}
