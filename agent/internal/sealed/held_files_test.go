package sealed

import (
	"os"
	"runtime"
	"strings"
	"testing"
)

// modelBytes exceeds what a snapshot reads ahead, which is one chunk per core plus one.
var modelBytes = (runtime.GOMAXPROCS(0) + 3) * MaxPart

// snapshotDuringNextSave takes a snapshot of a large checkpoint, and calls next partway through to simulate
// another save.
func snapshotDuringNextSave(t *testing.T, scratchDir string, next func(b *box)) (*box, sent) {
	b := newBox(t)
	b.write("model.pt", strings.Repeat("1", modelBytes))
	b.write("step.pt", "1")
	folder := NewFolder(b.dir, true)
	folder.Spare = scratchDir
	out := &growing{change: func() { next(b) }}
	_, err := folder.Capturer.Snapshot(t.Context(), b.key, out, Wish{MaxBytes: 1 << 30})
	must(t, err)
	return b, b.receive(out)
}

func rewriteInPlace(b *box) {
	b.rewrite("model.pt", strings.Repeat("2", modelBytes))
	b.rewrite("step.pt", "2")
}

func TestSaveDuringSnapshotLeavesSnapshotIntact(t *testing.T) {
	for method, next := range map[string]func(*box){
		"in place": rewriteInPlace,
		"by a rename": func(b *box) {
			for _, name := range []string{"model.pt", "step.pt"} {
				b.rewrite("next", "2")
				must(b.t, os.Rename(b.path("next"), b.path(name)))
			}
		},
		"after a removal": func(b *box) {
			must(b.t, os.Remove(b.path("model.pt")))
			must(b.t, os.Remove(b.path("step.pt")))
		},
	} {
		t.Run(method, func(t *testing.T) {
			scratchDir := t.TempDir()
			b, got := snapshotDuringNextSave(t, scratchDir, next)
			b.openWhole(got.root)
			model, _ := os.ReadFile(b.to + "/model.pt")
			step, _ := os.ReadFile(b.to + "/step.pt")
			if ones := strings.Count(string(model), "1"); ones != modelBytes || string(step) != "1" {
				t.Errorf("got %d bytes of the first model, and the step %q", ones, step)
			}
			if left, _ := os.ReadDir(scratchDir); len(left) > 0 {
				t.Errorf("%d copies are left", len(left))
			}
		})
	}
}

func TestRewriteDiscardsSnapshotWithoutScratchSpace(t *testing.T) {
	for _, scratchDir := range []string{"", "/no/such/folder"} {
		if _, got := snapshotDuringNextSave(t, scratchDir, rewriteInPlace); got.root != nothing {
			t.Errorf("spare %q: a mixed checkpoint was kept", scratchDir)
		}
	}
}
