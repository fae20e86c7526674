package sealed

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
)

func passChunk(from, to *box, name string) error {
	return from.store.WithChunk(name, func(chunk []byte) error { return to.store.Put(name, bytes.NewReader(chunk)) })
}

// beginSharedRestore delivers the indexes, and returns the chunks of content that are missing.
func beginSharedRestore(node, worker *box, folder *Folder, roots ...string) []string {
	worker.store.StartSharing()
	for {
		missing, err := folder.Restorer.Restore(worker.t.Context(), worker.key, worker.store, roots)
		must(worker.t, err)
		if len(missing) == 0 || worker.store.IsUnpacking(missing[0]) {
			return missing
		}
		for _, name := range missing {
			must(worker.t, passChunk(node, worker, name))
		}
	}
}

func TestWorkersRelayChunksFromTheirFilesWhileRestoring(t *testing.T) {
	node, owner, relay, last := newBox(t), newBox(t), newBox(t), newBox(t)
	owner.writeAll("a b sub/c")
	owner.write("large", strings.Repeat("x", MaxPart/2)+strings.Repeat("\x00", MaxPart))
	must(t, os.Link(owner.path("a"), owner.path("same")))
	saved := NewFolder(owner.dir, true)
	root := node.snapshot(saved, 1<<30).root
	if missing := beginSharedRestore(node, owner, saved, root); len(missing) > 0 {
		t.Fatalf("the owner lacks %v", missing)
	}
	beginSharedRestore(node, relay, NewFolder(relay.dir, true), root)
	folder := NewFolder(last.dir, true)
	for _, name := range beginSharedRestore(node, last, folder, root) {
		if !owner.store.CanShare(name) || relay.store.CanShare(name) {
			t.Error("only the owner has the chunk so far")
		}
		must(t, passChunk(owner, relay, name))
		must(t, passChunk(relay, last, name))
		if len(relay.store.lacks([]string{name})) == 0 {
			t.Error("the relay keeps a second copy")
		}
	}
	beginSharedRestore(node, last, folder, root)
	sameFolders(t, owner.dir, last.dir)
}

func TestOnlyTheNamedBytesLeaveAWorker(t *testing.T) {
	for what, change := range map[string]func(*box){
		"rewritten": func(b *box) { b.write("a", "b") },
		"emptied":   func(b *box) { b.write("a", "") },
		"deleted":   func(b *box) { os.Remove(b.path("a")) },
		"in use":    func(b *box) { b.store.StopSharing() },
	} {
		node, owner, relay := newBox(t), newBox(t), newBox(t)
		owner.writeAll("a")
		saved := NewFolder(owner.dir, true)
		root := node.snapshot(saved, 100).root
		beginSharedRestore(node, owner, saved, root)
		name := beginSharedRestore(node, relay, NewFolder(relay.dir, true), root)[0]
		must(t, passChunk(node, relay, name))
		for _, worker := range []*box{owner, relay} {
			change(worker)
			for _, asked := range []string{name, "../parts/" + root} {
				if err := worker.store.WithChunk(asked, func([]byte) error { return nil }); !errors.Is(err, ErrNotShared) {
					t.Errorf("%s: got %v for %s", what, err, asked)
				}
			}
		}
	}
}

func TestChunksOfAnOutputUnderAnEarlierKeyAreRelayed(t *testing.T) {
	node, relay, last := newBox(t), newBox(t), newBox(t)
	node.writeAll("a b c")
	root := node.snapshot(NewOutput(node.dir, t.TempDir()), 100).root
	key, err := NewKey(make([]byte, 32), make([]byte, 32))
	must(t, err)
	relay.key, key.Others = key, []*Key{node.key}
	name := beginSharedRestore(node, relay, NewFolder(relay.dir, true), root)[0]
	must(t, passChunk(node, relay, name))
	must(t, passChunk(relay, last, name))
}

func TestRangesWithAGapOrBeyondAChunkAreRejected(t *testing.T) {
	at := func(offset, length int64) fileRange { return fileRange{chunkOffset: offset, length: length} }
	if got := contiguousRanges([]fileRange{at(3, 1), at(0, 3), at(0, 3)}); !slices.Equal(got, []fileRange{at(0, 3), at(3, 1)}) {
		t.Errorf("got %v", got)
	}
	for _, ranges := range [][]fileRange{{at(0, 1), at(2, 1)}, {at(0, MaxPart), at(MaxPart, 1)}} {
		if got := contiguousRanges(ranges); got != nil {
			t.Errorf("got %v", got)
		}
	}
}
