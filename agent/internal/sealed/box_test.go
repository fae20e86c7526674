package sealed

import (
	"bytes"
	"encoding/binary"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var day = time.UnixMilli(1_766_000_000_123)

// box has a folder to send, a store, and a folder to open trees into.
type box struct {
	t     testing.TB
	key   *Key
	dir   string
	store *Store
	to    string
}

func newBox(t testing.TB) *box {
	key, err := NewKey(bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32))
	must(t, err)
	store, err := NewStore(filepath.Join(t.TempDir(), "parts"))
	must(t, err)
	return &box{t, key, t.TempDir(), store, t.TempDir()}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (b *box) path(name string) string { return filepath.Join(b.dir, name) }

func (b *box) write(name, content string) {
	b.t.Helper()
	must(b.t, os.MkdirAll(filepath.Dir(b.path(name)), 0o755))
	must(b.t, os.WriteFile(b.path(name), []byte(content), 0o644))
	must(b.t, os.Chtimes(b.path(name), day, day))
}

func (b *box) folder(name string) { must(b.t, os.MkdirAll(b.path(name), 0o755)) }

func (b *box) link(name, target string) { must(b.t, os.Symlink(target, b.path(name))) }

// sent is what a snapshot wrote.
type sent struct {
	root  string
	tree  []string // All parts.
	names []string // Those that travelled.
}

func (b *box) snapshot(folder *Folder, maxBytes int64, have ...string) sent {
	b.t.Helper()
	var out bytes.Buffer
	_, err := folder.Capturer.Snapshot(b.t.Context(), b.key, &out, Wish{MaxBytes: maxBytes, Have: have})
	must(b.t, err)
	return b.receive(&out, have...)
}

func (b *box) receive(out io.Reader, have ...string) (got sent) {
	b.t.Helper()
	for {
		head := make([]byte, 36)
		_, err := io.ReadFull(out, head)
		must(b.t, err)
		name, length := toHex(head[:32]), binary.BigEndian.Uint32(head[32:])
		if length == 0 {
			got.root = name
			return got
		}
		got.tree = append(got.tree, name)
		if slices.Contains(have, name) {
			continue
		}
		must(b.t, b.store.Put(name, io.LimitReader(out, int64(length))))
		got.names = append(got.names, name)
	}
}

func (b *box) index(root string) *tree {
	b.t.Helper()
	index, missing, err := b.store.readTree(b.key, root)
	must(b.t, err)
	if len(missing) > 0 {
		b.t.Fatalf("missing %v", missing)
	}
	return index
}

func (b *box) open(roots ...string) []string {
	b.t.Helper()
	missing, err := Open(b.t.Context(), b.key, b.store, roots, b.to)
	must(b.t, err)
	return missing
}

func (b *box) openWhole(root string) {
	b.t.Helper()
	if missing := b.open(root); len(missing) > 0 {
		b.t.Fatalf("missing %v", missing)
	}
}

// contents describes all that a folder holds.
func contents(t testing.TB, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		must(t, err)
		name, _ := filepath.Rel(dir, path)
		info, _ := entry.Info()
		switch info.Mode().Type() {
		case fs.ModeDir:
			all[name] = info.Mode().String()
		case fs.ModeSymlink:
			target, _ := os.Readlink(path)
			all[name] = "to " + target
		case 0:
			text, _ := os.ReadFile(path)
			all[name] = info.Mode().String() + info.ModTime().UTC().String() + string(text)
		default:
			all[name] = "special"
		}
		return nil
	}))
	return all
}

func sameFolders(t testing.TB, a, b string) {
	t.Helper()
	if left, right := contents(t, a), contents(t, b); !maps.Equal(left, right) {
		for name := range left {
			if left[name] != right[name] {
				t.Errorf("%s differs", name)
			}
		}
		t.Errorf("%d and %d entries", len(left), len(right))
	}
}

// rewrite changes a file in place, and gives it the present date.
func (b *box) rewrite(name, content string) {
	must(b.t, os.WriteFile(b.path(name), []byte(content), 0o644))
}

func (b *box) snapshotWith(folder *Folder, wish Wish) (sent, Report) {
	b.t.Helper()
	var out bytes.Buffer
	wish.MaxBytes = 1 << 30
	report, err := folder.Capturer.Snapshot(b.t.Context(), b.key, &out, wish)
	must(b.t, err)
	return b.receive(&out, wish.Have...), report
}

func (b *box) writeAll(names string) {
	for name := range strings.FieldsSeq(names) {
		if strings.HasSuffix(name, "/") {
			b.folder(name)
		} else {
			b.write(name, name)
		}
	}
}
