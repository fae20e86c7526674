package sealed

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"
)

// rewrite changes a file in place, and gives it the present date.
func (b *box) rewrite(name, content string) {
	must(b.t, os.WriteFile(b.path(name), []byte(content), 0o644))
}

// snapshotWhileOpen takes a snapshot while a program has a file open for writing.
func (b *box) snapshotWhileOpen(folder *Folder, name string, maxBytes int64, have ...string) sent {
	b.t.Helper()
	info, err := os.Stat(b.path(name))
	must(b.t, err)
	var out bytes.Buffer
	writing := func() (map[FileID]bool, Cut) { return map[FileID]bool{IDOf(info): true}, Cut{} }
	_, err = folder.Snapshot(b.t.Context(), b.key, &out, Wish{MaxBytes: maxBytes, Have: have, Writing: writing})
	must(b.t, err)
	return b.receive(&out, have...)
}

func TestAFileThatIsRewrittenWhileItIsReadKeepsItsWholeCopy(t *testing.T) {
	b := newBox(t)
	b.write("model", "first")
	b.write("step", "1")
	folder := NewFolder(b.dir, false)
	first := b.snapshot(folder, 1<<30)
	b.rewrite("model", strings.Repeat("2", 20<<20))
	b.rewrite("step", "2")
	out := &growing{change: func() {
		b.rewrite("model", strings.Repeat("3", 21<<20))
		b.rewrite("step", "333")
	}}
	_, err := folder.Snapshot(t.Context(), b.key, out, Wish{MaxBytes: 1 << 30, Have: first.tree})
	must(t, err)
	index := b.index(b.receive(out, first.tree...).root)
	if model, step := index.Files[0], index.Files[1]; model.Size != 5 || step.Size != 3 || len(index.Parts) != 2 {
		t.Errorf("expected the first model, the step read again, and their two parts; got %+v, %+v, %v", model, step, index.Parts)
	}
}

func TestTheWholeCopyIsOneThatTheReceiverHas(t *testing.T) {
	b := newBox(t)
	b.write("model", "first")
	folder := NewFolder(b.dir, false)
	first := b.snapshot(folder, 100)
	b.rewrite("model", "the second")
	b.snapshot(folder, 100, first.tree...) // The receiver loses it.
	b.rewrite("model", "3")
	if got := b.snapshotWhileOpen(folder, "model", 100, first.tree...); got.root != first.root {
		t.Errorf("got %+v", b.index(got.root).Files[0])
	}
}

func TestAWholeCopyCountsWithItsOwnSize(t *testing.T) {
	b := newBox(t)
	b.write("model", "12345678")
	folder := NewFolder(b.dir, false)
	first := b.snapshot(folder, 10)
	b.rewrite("model", "x")
	b.write("other", "12345")
	if got := reasons(b.index(b.snapshotWhileOpen(folder, "model", 10, first.tree...).root)); got["model"] != tooLarge {
		t.Errorf("got %v", got)
	}
}

func TestAFileThatStaysOpenLongerThanAnySaveIsCopiedAsItIs(t *testing.T) {
	b := newBox(t)
	b.write("study.db", "first")
	folder, now := NewFolder(b.dir, true), time.Now()
	folder.now = func() time.Time { return now }
	first := b.snapshot(folder, 100)
	b.rewrite("study.db", "changed")
	if got := b.snapshotWhileOpen(folder, "study.db", 100, first.tree...); got.root != nothing {
		t.Error("a checkpoint was taken in the middle of a save")
	}
	now = now.Add(longestSave + time.Second)
	if file := b.index(b.snapshotWhileOpen(folder, "study.db", 100, first.tree...).root).Files[0]; file.Size != 7 || !file.Unfinished {
		t.Errorf("got %+v", file)
	}
}

func TestARestoredLogIsNoWholeCopy(t *testing.T) {
	b := newBox(t)
	b.write("losses", "of the first pod")
	first := b.snapshotWhileOpen(NewFolder(b.dir, false), "losses", 100)
	b.dir = b.to
	folder := NewFolder(b.dir, false)
	missing, err := folder.Restore(t.Context(), b.key, b.store, []string{first.root})
	if err != nil || len(missing) > 0 {
		t.Fatal(missing, err)
	}
	second := b.snapshot(folder, 100)
	b.rewrite("losses", "new")
	if file := b.index(b.snapshotWhileOpen(folder, "losses", 100, second.tree...).root).Files[0]; file.Size != 3 {
		t.Errorf("got %+v", file)
	}
}

func TestATreeThatNamesNoWorkingFilesReturnsToTheOutputAndGivesWayToNewOnes(t *testing.T) {
	b := newBox(t)
	b.write("model", "old")
	first := b.snapshot(NewFolder(b.dir, false), 100)
	work := t.TempDir()
	folder := NewOutput(b.to, work)
	_, err := folder.Restore(t.Context(), b.key, b.store, []string{first.root})
	must(t, err)
	sameFolders(t, b.dir, b.to)
	must(t, os.WriteFile(work+"/model", []byte("newer"), 0o644))
	if index := b.index(b.snapshot(folder, 100).root); len(index.Files) != 1 || !index.Files[0].Work || len(index.Skipped) > 0 {
		t.Errorf("got %+v", index)
	}
}

func TestHalfOfAFirstSaveIsDeliveredButNotRestored(t *testing.T) {
	b := newBox(t)
	b.write("step-1.pt", "whole")
	b.write("step-2.pt", "ha")
	root := b.snapshotWhileOpen(NewFolder(b.dir, true), "step-2.pt", 100).root
	if files := b.index(root).Files; len(files) != 2 {
		t.Errorf("got %v", files)
	}
	_, err := NewFolder(b.to, true).Restore(t.Context(), b.key, b.store, []string{root})
	must(t, err)
	must(t, os.Remove(b.path("step-2.pt")))
	sameFolders(t, b.dir, b.to)
}

// The first step of torch.save empties the file, and no process has it open meanwhile.
func TestAFileThatNobodyWasSeenToWriteKeepsItsWholeCopy(t *testing.T) {
	const whole = 2 << 20
	for name, test := range map[string]struct {
		size, wanted int64
		hasEnded     bool
		termAfter    time.Duration // After the file's date. 0: no SIGTERM.
	}{
		"emptied while the command runs":     {0, whole, false, 0},
		"emptied after SIGTERM":              {0, whole, true, -5 * time.Second},
		"begun just before SIGTERM":          {100, whole, true, time.Millisecond},
		"emptied by a command that succeeds": {0, 0, true, 0},
		"emptied long before SIGTERM":        {0, 0, true, time.Minute},
		"saved by a handler of SIGTERM":      {100, 100, true, -time.Second},
	} {
		b := newBox(t)
		b.write("model", strings.Repeat("1", whole))
		folder := NewFolder(b.dir, false)
		first := b.snapshot(folder, 1<<30)
		b.rewrite("model", strings.Repeat("2", int(test.size)))
		info, err := os.Stat(b.path("model"))
		must(t, err)
		var cut Cut
		if test.termAfter != 0 {
			cut.TermAt = info.ModTime().Add(test.termAfter)
		}
		var out bytes.Buffer
		writing := func() (map[FileID]bool, Cut) { return nil, cut }
		_, err = folder.Snapshot(t.Context(), b.key, &out, Wish{MaxBytes: 1 << 30, Have: first.tree, Ended: test.hasEnded, Writing: writing})
		must(t, err)
		if file := b.index(b.receive(&out, first.tree...).root).Files[0]; file.Size != test.wanted {
			t.Errorf("%s: got %d bytes, wanted %d", name, file.Size, test.wanted)
		}
	}
}
