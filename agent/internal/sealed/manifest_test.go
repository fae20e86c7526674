package sealed

import (
	"bytes"
	"crypto/sha256"
	"os"
	"slices"
	"strings"
	"testing"
)

func (b *box) manifest(root string) *manifest {
	plain, err := b.store.open(b.key, root)
	must(b.t, err)
	var decoded treeRoot
	must(b.t, decode(plain, &decoded))
	return decoded.Manifest
}

// requireDigests compares a snapshot's stored digests with the files on disk.
func (b *box) requireDigests(root string) {
	b.t.Helper()
	var want []byte
	for _, file := range b.index(root).Files {
		content, err := os.ReadFile(b.path(file.Path))
		must(b.t, err)
		digest := sha256.Sum256(content)
		if len(content) > MaxPart {
			var blocks []byte
			for block := range slices.Chunk(content, MaxPart) {
				digest = sha256.Sum256(block)
				blocks = append(blocks, digest[:]...)
			}
			digest = sha256.Sum256(blocks)
		}
		want = append(want, digest[:]...)
	}
	got, _, err := b.store.join(b.key, b.manifest(root).Digests...)
	must(b.t, err)
	if len(want) == 0 || !bytes.Equal(got, want) {
		b.t.Errorf("the digests are %x, expected %x", got, want)
	}
}

func TestAManifestHasTheDigestsOfFilesThatWereNotReadAgain(t *testing.T) {
	b := newBox(t)
	b.writeAll("a b sparse")
	b.write("empty", "")
	b.write("one-chunk", strings.Repeat("x", MaxPart))
	must(t, os.Truncate(b.path("sparse"), 2*MaxPart+5))
	output := NewOutput(b.dir, t.TempDir())
	first := b.snapshot(output, 1<<30)
	b.requireDigests(first.root)
	if same := b.snapshot(output, 1<<30, first.tree...); same.root != first.root || len(same.names) > 0 {
		t.Errorf("an unchanged output sent %v", same.names)
	}
	b.rewrite("b", "changed")
	second := b.snapshot(output, 1<<30, first.tree...)
	b.requireDigests(second.root)
	if before, after := b.manifest(first.root), b.manifest(second.root); before.Seed == after.Seed || before.Root == after.Root {
		t.Error("two results share their salts or their root")
	}
}

func TestCheckpointsAndVolumesHaveNoManifest(t *testing.T) {
	b := newBox(t)
	b.writeAll("a b")
	for _, folder := range []*Folder{NewFolder(b.dir, true), NewVolume(b.dir)} {
		if found := b.manifest(b.snapshot(folder, 1<<30).root); found != nil {
			t.Errorf("got %+v", found)
		}
	}
}

func TestTreeHasNoManifestIfFileShrankWhileRead(t *testing.T) {
	file := &treeFile{Parts: [][3]int64{{0, 0, 5}, {1, 0, 5}}, digests: make([]byte, 2*sha256.Size)}
	if found, _ := manifestOf(newBox(t).key, &tree{Files: []*treeFile{file}}, nil); found != nil {
		t.Errorf("got %+v", found)
	}
}
