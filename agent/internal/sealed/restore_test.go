package sealed

import (
	"os"
	"testing"
	"time"
)

// writeWithPreciseMtime writes a file whose modification time is more precise than a millisecond.
func (b *box) writeWithPreciseMtime(name, content string, after time.Duration) {
	b.t.Helper()
	b.write(name, content)
	must(b.t, os.Chtimes(b.path(name), day, day.Add(after)))
}

func (b *box) restoreAndRead(folder *Folder, name string, roots ...string) string {
	b.t.Helper()
	if missing, err := folder.Restorer.Restore(b.t.Context(), b.key, b.store, roots); err != nil || len(missing) > 0 {
		b.t.Fatal(missing, err)
	}
	content, err := os.ReadFile(b.path(name))
	must(b.t, err)
	return string(content)
}

func TestRestartInSamePodNeedsNoContentChunks(t *testing.T) {
	b := newBox(t)
	b.writeWithPreciseMtime("model", "step 1", time.Microsecond)
	folder := NewFolder(b.dir, true)
	root := b.snapshot(folder, 100).root
	b.store.remove(b.index(root).Parts[0])
	for range 2 {
		if got := b.restoreAndRead(folder, "model", root); got != "step 1" {
			t.Errorf("got %q", got)
		}
	}
	if again := b.snapshot(folder, 100).root; again != root {
		t.Error("the same checkpoint looks like progress")
	}
}

func TestARestartUndoesWhatWasWrittenAfterTheSnapshot(t *testing.T) {
	b := newBox(t)
	b.writeWithPreciseMtime("model", "step 1", time.Microsecond)
	folder := NewFolder(b.dir, true)
	root := b.snapshot(folder, 100).root
	b.writeWithPreciseMtime("model", "step 2", clockTick)
	if got := b.restoreAndRead(folder, "model", root); got != "step 1" {
		t.Errorf("got %q", got)
	}
}

func TestWorkersAgreeOnAFileThatBothWroteInOneMillisecond(t *testing.T) {
	b := newBox(t)
	b.writeWithPreciseMtime("model", "rank 0", time.Microsecond)
	first := b.snapshot(NewFolder(b.dir, true), 100).root
	b.dir = b.to
	b.writeWithPreciseMtime("model", "rank 1", 2*time.Microsecond)
	folder := NewFolder(b.dir, true)
	if got := b.restoreAndRead(folder, "model", first, b.snapshot(folder, 100).root); got != "rank 0" {
		t.Errorf("got %q", got)
	}
}
