package sealed

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"
)

var update = flag.Bool("update", false, "write the vectors again")

const vectorsFile = "../../../packages/protocol/test/vectors/sealed-parts.json"

// vectors are read by the TypeScript side's test too.
type vectors struct {
	Seed  string       `json:"seed"`
	Salt  string       `json:"salt"`
	Parts []partVector `json:"parts"`
	Tree  treeVector   `json:"tree"`
	// Output has all chunks of an output with a manifest, the root last. It lacks that of its 8 MiB of zeros.
	Output []string `json:"output"`
}

// partVector has the plain bytes: `plain`, repeated until they have `length` bytes.
type partVector struct {
	Plain  string `json:"plain"`
	Length int    `json:"length"`
	Name   string `json:"name"`
	Part   string `json:"part,omitempty"` // short ones only
}

// treeVector is a folder's index and root as they are sealed.
type treeVector struct {
	Index string `json:"index"`
	Root  string `json:"root"`
	Name  string `json:"name"`
}

func unhex(t testing.TB, text string) []byte {
	plain, err := hex.DecodeString(text[len("0x"):])
	must(t, err)
	return plain
}

func toHex(plain []byte) string { return "0x" + hex.EncodeToString(plain) }

func TestPartsAndTreesAreThoseOfTheSharedVectors(t *testing.T) {
	want := vectors{
		Seed: toHex(bytes.Repeat([]byte{0x5e}, 32)),
		Salt: toHex(bytes.Repeat([]byte{0x5a}, 32)),
		Parts: []partVector{
			{Plain: "0x", Length: 0}, {Plain: toHex([]byte("hello\n")), Length: 6},
			{Plain: "0x000102030405060708090a", Length: 100_000}, {Plain: "0x00", Length: MaxPart},
		},
	}
	key, err := NewKey(unhex(t, want.Seed), unhex(t, want.Salt))
	must(t, err)
	for number := range want.Parts {
		vector := &want.Parts[number]
		pattern := unhex(t, vector.Plain)
		plain := bytes.Repeat(pattern, vector.Length/max(1, len(pattern))+1)[:vector.Length]
		name, part := key.Seal(plain)
		vector.Name = name
		if vector.Length < 100 {
			vector.Part = toHex(part)
		}
		if opened, err := key.Open(part); err != nil || !bytes.Equal(opened, plain) {
			t.Errorf("%d bytes do not open again: %v", vector.Length, err)
		}
	}
	want.Tree = treeOfVectors(t, key)
	want.Output = outputOfVectors(t, key)
	if *update {
		text, _ := json.MarshalIndent(want, "", "  ")
		must(t, os.WriteFile(vectorsFile, append(text, '\n'), 0o644))
	}
	text, err := os.ReadFile(vectorsFile)
	must(t, err)
	var got vectors
	must(t, json.Unmarshal(text, &got))
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the vectors are\n%+v\nbut this code makes\n%+v", got, want)
	}
}

func outputOfVectors(t *testing.T, key *Key) (chunks []string) {
	b := newBox(t)
	b.key = key
	b.write("a/b.txt", "hello\n")
	b.write("größe.txt", "12")
	b.write("empty", "")
	b.write("large", string(make([]byte, MaxPart))+"end")
	b.link("latest", "a/b.txt")
	for _, name := range b.snapshot(b.withFixedTimes(NewOutput(b.dir, t.TempDir())), 1<<30).tree {
		chunk, err := os.ReadFile(b.store.path(name))
		if must(t, err); len(chunk) < MaxPart {
			chunks = append(chunks, toHex(chunk))
		}
	}
	return chunks
}

func treeOfVectors(t *testing.T, key *Key) treeVector {
	b := newBox(t)
	b.key = key
	b.write("a/b.txt", "hello\n")
	b.write("größe <1>.txt", "12")
	b.folder("empty")
	must(t, os.Link(b.path("a/b.txt"), b.path("odd\xff")))
	must(t, os.Chmod(b.path("empty"), 0o555))
	b.link("latest", "a/b.txt")
	b.link("outside", "../x")
	root := b.snapshot(b.withFixedTimes(NewFolder(b.dir, false)), 1<<30).root
	plain, err := b.store.open(key, root)
	must(t, err)
	var decoded treeRoot
	must(t, decode(plain, &decoded))
	index, err := b.store.open(key, decoded.Index[0])
	must(t, err)
	return treeVector{Index: string(index), Root: string(plain), Name: root}
}

// withFixedTimes makes the folder list all entries with the same times, since a test cannot set a ctime.
func (b *box) withFixedTimes(folder *Folder) *Folder {
	must(b.t, filepath.Walk(b.dir, func(_ string, info fs.FileInfo, err error) error {
		must(b.t, err)
		fixed := attributesOf(info)
		fixed.mtime, fixed.Nanos, fixed.CTime = day.UnixMilli(), 456_789, day.Add(time.Second).UnixMicro()
		folder.provenance.savedAttributes[stampOf(info).hash()] = fixed
		return nil
	}))
	return folder
}
