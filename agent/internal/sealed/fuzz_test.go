package sealed

import (
	"bytes"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// FuzzTreeIndex checks that an index is refused, or else has only local paths and valid byte ranges, and
// survives a round trip.
func FuzzTreeIndex(f *testing.F) {
	for _, seed := range fuzzSeeds() {
		f.Add(encode((&treeChoices{rest: seed}).tree(nameOf([32]byte{}), "/outside")))
	}
	f.Add([]byte(`{"version":1,"shadowed":{"files":[null]}}`))
	f.Fuzz(func(t *testing.T, plain []byte) {
		var index, again tree
		if decode(plain, &index) != nil || index.check() != nil {
			return
		}
		must(t, decode(encode(&index), &again))
		must(t, again.check())
		if !bytes.Equal(encode(&index), encode(&again)) {
			t.Errorf("the index changed to %s", encode(&again))
		}
		merged := unionOf([]*tree{index.all()}, "")
		for name := range merged.places {
			if !filepath.IsLocal(name) || path.Clean(name) != name || merged.places[path.Dir(name)] {
				t.Errorf("%q is not a plain path through folders", name)
			}
		}
		ranges := map[string][]stretch{}
		merged.addStretches(ranges)
		for _, ofChunk := range ranges {
			for _, r := range ofChunk {
				if min(r.offset, r.length) < 0 || r.length > MaxPart || r.at+r.length > r.file.Size {
					t.Errorf("%q has the range %+v", r.file.Path, r)
				}
			}
		}
	})
}

// FuzzTreeRestore seals hostile trees with the task's key, and restores one over the other. Whether that
// succeeds or not, nothing outside the pod's folders may change.
func FuzzTreeRestore(f *testing.F) {
	for _, seed := range fuzzSeeds() {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		b, choices := newBox(t), &treeChoices{rest: input}
		// The folders lie so deep that even an escape would stay in the test's own folder.
		const pod = "1/2/3/4/5/6/"
		b.writeAll("a " + pod + "a")
		outside := contents(t, b.dir)
		b.writeAll(pod + "output/ " + pod + "work/")
		output, work := b.path(pod+"output"), b.path(pod+"work")
		put := func(plain []byte) string {
			name, chunk := b.key.Seal(plain)
			must(t, b.store.Put(name, bytes.NewReader(chunk)))
			return name
		}
		for range 2 {
			var roots []string
			for range choose(choices, 1, 2) {
				index := put(encode(choices.tree(put([]byte(fuzzContent)), b.path(pod))))
				roots = append(roots, put(encode(treeRoot{Version: version, Index: []string{index}})))
			}
			missing, err := NewOutput(output, work).Restorer.Restore(t.Context(), b.key, b.store, roots)
			if len(missing) > 0 {
				t.Fatalf("the restore asks for %v, which it has", missing)
			}
			if err == nil && Unstage(work) == nil {
				requireFuzzContent(t, output)
			}
		}
		must(t, os.RemoveAll(output))
		must(t, os.RemoveAll(work))
		if after := contents(t, b.dir); !maps.Equal(after, outside) {
			t.Errorf("the surroundings changed from %v to %v", outside, after)
		}
	})
}

const fuzzContent = "0123456789"

// requireFuzzContent checks that each file has only bytes of its chunk, and no setuid bit from its Mode.
func requireFuzzContent(t *testing.T, dir string) {
	must(t, filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err != nil || !info.Mode().IsRegular() {
			return err
		}
		content, err := os.ReadFile(name)
		if !strings.Contains(fuzzContent, string(content)) || info.Mode() != info.Mode().Perm() {
			t.Errorf("%s has the mode %v and the content %q", name, info.Mode(), content)
		}
		return err
	}))
}

func fuzzSeeds() [][]byte {
	random, seeds := rand.NewChaCha8([32]byte{}), make([][]byte, 12)
	for i := range seeds {
		seeds[i] = make([]byte, 256)
		random.Read(seeds[i])
	}
	return seeds
}

// treeChoices turns the fuzzer's bytes into trees. It uses so few names that entries often meet at one path.
type treeChoices struct{ rest []byte }

func (c *treeChoices) next() (choice int) {
	if len(c.rest) > 0 {
		choice, c.rest = int(c.rest[0]), c.rest[1:]
	}
	return choice
}

func choose[T any](c *treeChoices, options ...T) T { return options[c.next()%len(options)] }

func mostly[T any](c *treeChoices, usual T, rare ...T) T {
	if c.next() < 248 {
		return usual
	}
	return choose(c, rare...)
}

func (c *treeChoices) path() string {
	usual := choose(c, "a", "b", "a/a", "a/b", "b/a", "a/a/a", "a/b/a", staging, staging+"/a")
	return mostly(c, usual, "", ".", "../a", "a/../../a", "a/", escapeMark+"2e./a", "\x00", strings.Repeat("x", 256))
}

func (c *treeChoices) tree(chunk, outside string) *tree {
	var lists [2]shadowed
	var pod podOnly
	for range choose(c, 1, 2, 4, 6) {
		list, name := &lists[choose(c, 0, 0, 1)], c.path()
		isWork, mode := choose(c, false, true), choose[uint32](c, 0o644, 0, 0o7777, 1<<32-1)
		precise := choose(c, exact{}, exact{Nanos: -1 << 63, CTime: 1}, exact{Nanos: 1, StatMode: 0o701})
		switch choose(c, "file", "file", "link", "folder", "pod link", "pod folder", "deletion", "alias") {
		case "pod link":
			target := choose(c, outside, outside+"/a", "..", "../a", "../..", "b")
			pod.Links = append(pod.Links, treeLink{Path: name, Work: isWork, Target: target, exact: precise})
		case "pod folder":
			pod.Folders = append(pod.Folders, treeFolder{
				Path: name, Work: isWork, Mode: mode, exact: precise, Implied: choose(c, false, true),
			})
		case "deletion":
			pod.Deleted = append(pod.Deleted, deletion{Path: name, Work: isWork})
		case "alias":
			pod.Aliases = append(pod.Aliases, alias{Alias: name, Path: c.path()})
		case "file":
			size := mostly(c, choose[int64](c, 0, 1, 9), -1, 11, MaxPart, 1<<63-1)
			list.Files = append(list.Files, &treeFile{
				Path: name, Work: isWork, Mode: mode, Size: size, MTime: choose[int64](c, 1, 2, -1, 1<<63-1),
				Parts: [][3]int64{{mostly[int64](c, 0, -1, 1), mostly[int64](c, 1, -1, MaxPart), size}},
				exact: precise, HardLink: choose[uint32](c, 0, 1),
			})
		case "link":
			target := mostly(c, choose(c, "a", "b", ".", "..", "../a"), "../..", "a/..", "", outside)
			list.Links = append(list.Links, treeLink{Path: name, Work: isWork, Target: target})
		case "folder":
			list.Folders = append(list.Folders, treeFolder{Path: name, Work: isWork, Mode: mode})
		}
	}
	return &tree{
		Version: version, Parts: []string{chunk}, PodOnly: &pod,
		Files: lists[0].Files, Links: lists[0].Links, Folders: lists[0].Folders, Shadowed: &lists[1],
	}
}
