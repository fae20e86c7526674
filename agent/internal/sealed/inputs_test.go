package sealed

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// sealIndex encrypts and stores a file index without the files' contents, and returns the hash for opening
// it.
func (b *box) sealIndex(index *tree) string {
	var out bytes.Buffer
	root, err := newSnapshot(b.key, &out, nil, nil).sendIndex(index)
	must(b.t, err)
	must(b.t, writeFrame(&out, root, 0, nil))
	return b.receive(&out).root
}

func TestAWorkerGetsItsShareOfTheInputsAndAllFolders(t *testing.T) {
	b := newBox(t)
	chunks, index := map[string][]byte{}, &tree{Version: version}
	for i, name := range []string{"cats/0", "dogs/1", "train.py"} {
		sealed, chunk := b.key.Seal([]byte(name))
		chunks[sealed], index.Parts = chunk, append(index.Parts, sealed)
		file := &treeFile{Path: name, Mode: 0o644, Size: int64(len(name)), Parts: [][3]int64{{int64(i), 0, int64(len(name))}}}
		if i < 2 {
			file.Rank = new(int32(i))
			index.Links = append(index.Links, treeLink{Path: fmt.Sprint("link", i), Target: name, Rank: file.Rank})
		}
		index.Files = append(index.Files, file)
	}
	root, inputs := b.sealIndex(index), Inputs{Dir: b.to}
	// The second iteration simulates a reused pod that gets a different rank.
	for rank, want := range []string{". cats cats/0 dogs link0 train.py", ". cats dogs dogs/1 link1 train.py"} {
		inputs.Rank = rank
		missing, err := inputs.Open(t.Context(), b.key, b.store, root)
		must(t, err)
		if !slices.Contains(missing, index.Parts[rank]) || slices.Contains(missing, index.Parts[1-rank]) {
			t.Fatalf("worker %d asks for %v", rank, missing)
		}
		for _, name := range missing {
			must(t, b.store.Put(name, bytes.NewReader(chunks[name])))
		}
		missing, err = inputs.Open(t.Context(), b.key, b.store, root)
		got := strings.Join(slices.Sorted(maps.Keys(contents(t, b.to))), " ")
		must(t, err)
		if len(missing) > 0 || got != want {
			t.Errorf("worker %d has %q, and lacks %v", rank, got, missing)
		}
	}
}

func TestAListingEndsWhereItsPathsWouldNotFitIntoAnIndex(t *testing.T) {
	b := newBox(t)
	b.write("fits", "1")
	b.write("too-long", "1")
	l := NewFolder(b.dir, false).Capturer.newListing(Wish{})
	l.pathBytes = maxAllPathBytes - 9
	defer l.close()
	must(t, l.add(b.dir, false, day))
	if len(l.Files) != 1 || !slices.Equal(l.Skipped, []treeSkip{{"too-long", tooLarge}}) {
		t.Errorf("got %d files, and skipped %v", len(l.Files), l.Skipped)
	}
}

// expectAllChunksRequested builds an index with the given number and size of files, and checks that opening
// it reports every chunk as missing.
func expectAllChunksRequested(t *testing.T, files int, size int64) {
	b := newBox(t)
	index, filled := &tree{Version: version}, int64(MaxPart)
	for i := range files {
		file := &treeFile{Path: fmt.Sprintf("data/train/n%08d/n%08[1]d_%07d.JPEG", i/1000, i), Mode: 0o644, MTime: day.UnixMilli(), Size: size}
		for left := size; left > 0; left -= MaxPart {
			length := min(left, MaxPart)
			if filled+length > MaxPart {
				index.Parts, filled = append(index.Parts, fmt.Sprintf("0x%064x", len(index.Parts))), 0
			}
			file.Parts, filled = append(file.Parts, [3]int64{int64(len(index.Parts) - 1), filled, length}), filled+length
		}
		index.Files = append(index.Files, file)
	}
	root, parts := b.sealIndex(index), len(index.Parts)
	missing, err := (&Inputs{Dir: b.to}).Open(t.Context(), b.key, b.store, root)
	must(t, err)
	if len(missing) != parts {
		t.Errorf("asks for %d of %d parts", len(missing), parts)
	}
}

func TestATreeOfTwoTebibytesOpens(t *testing.T) { expectAllChunksRequested(t, 1, 2<<40) }

func TestATreeOfTwoMillionFilesOpens(t *testing.T) {
	if os.Getenv("DEKUPER_SLOW_TESTS") == "" {
		t.Skip("slow: packages/client/test/node/large-trees.slow.test.ts runs it")
	}
	expectAllChunksRequested(t, 2_000_000, 110_000)
}
