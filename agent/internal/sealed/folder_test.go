package sealed

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func reasons(index *tree) map[string]string {
	found := map[string]string{}
	for _, skip := range index.Skipped {
		found[skip.Path] = skip.Reason
	}
	return found
}

func TestAnUnchangedFolderSendsNothingAgain(t *testing.T) {
	b := newBox(t)
	b.write("small", "one")
	b.write("large", strings.Repeat("0123456789", 2_000_000))
	folder := NewFolder(b.dir, false)
	first := b.snapshot(folder, 1<<30)
	if len(first.names) != 6 {
		t.Errorf("sent %d parts, expected 3 of the large file, 1 of the small one, index and root", len(first.names))
	}
	if again := b.snapshot(folder, 1<<30, first.tree...); again.root != first.root || len(again.names) != 0 {
		t.Errorf("the second snapshot sent %d parts", len(again.names))
	} else if !slices.Equal(again.tree, first.tree) {
		t.Errorf("the second snapshot lists %d parts, the tree has %d", len(again.tree), len(first.tree))
	}
	if again := b.snapshot(NewFolder(b.dir, false), 1<<30, first.tree...); len(again.names) != 0 {
		t.Errorf("a new process sent %d parts that the receiver has", len(again.names))
	}
	b.write("more", "two")
	if again := b.snapshot(folder, 1<<30, first.tree...); len(again.names) != 3 {
		t.Errorf("one new file took %d parts, expected its own, index and root", len(again.names))
	}
}

type brokenWriter struct{ left int }

func (w *brokenWriter) Write(p []byte) (int, error) {
	if w.left -= len(p); w.left < 0 {
		return 0, io.ErrClosedPipe
	}
	return len(p), nil
}

func TestASnapshotThatBrokeOffIsSentAgain(t *testing.T) {
	b := newBox(t)
	for number := range 10 {
		b.write(fmt.Sprint(number), strings.Repeat(fmt.Sprint(number), 3<<20))
	}
	folder := NewFolder(b.dir, false)
	_, err := folder.Capturer.Snapshot(t.Context(), b.key, &brokenWriter{10 << 20}, Wish{MaxBytes: 1 << 30})
	if !errors.Is(err, io.ErrClosedPipe) {
		t.Fatalf("got %v", err)
	}
	if got := b.snapshot(folder, 1<<30); len(got.names) != 12 {
		t.Errorf("sent %d parts, expected 12", len(got.names))
	}
}

func TestAChangeAmongManySmallFilesSendsFewPartsAgain(t *testing.T) {
	b := newBox(t)
	for number := range 2000 {
		name := fmt.Sprint("file-", number)
		b.write(name, strings.Repeat(name, 1000))
		must(t, os.Chtimes(b.path(name), day, day.Add(time.Duration(number)*time.Second)))
	}
	folder := NewFolder(b.dir, false)
	first := b.snapshot(folder, 1<<30)
	must(t, os.Remove(b.path("file-0")))
	b.write("new", "new")
	must(t, os.Chtimes(b.path("new"), day, day.Add(time.Hour)))
	again := b.snapshot(folder, 1<<30, first.tree...)
	if len(first.tree) < 20 || len(again.names) > len(first.tree)/2 {
		t.Errorf("%d of %d parts travelled again", len(again.names), len(first.tree))
	}
	b.open(again.root)
	sameFolders(t, b.dir, b.to)
}

func TestWhatCannotBeDeliveredIsNamedWithItsReason(t *testing.T) {
	b := newBox(t)
	b.write("small", "1")
	b.write("middle", "123")
	b.write("large", "123456")
	b.write("bad\xff", "")
	b.write("new\nline/x", "")
	b.write("clear\u009b2J", "")
	must(t, syscall.Mkfifo(b.path("pipe"), 0o644))
	b.link("out", "/etc/passwd")
	b.link("trick", "small/..")
	b.link("absolute", b.path("middle"))
	index := b.index(b.snapshot(NewFolder(b.dir, false), 6).root)
	want := map[string]string{"large": tooLarge, "bad\ufffd": badName, "new\nline": badName, "clear\u009b2J": badName, "pipe": special,
		"out": linkOutside, "trick": linkOutside}
	if got := reasons(index); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v", got)
	}
	if len(index.Files) != 2 || len(index.Links) != 1 || index.Links[0].Target != "middle" {
		t.Errorf("got %v and %v", index.Files, index.Links)
	}
}

func TestClosedFilesAreDeliveredOnceTheCommandHasEnded(t *testing.T) {
	if os.Getuid() == 0 {
		t.Skip("root reads everything")
	}
	b := newBox(t)
	b.write("closed", "1")
	b.write("folder/file", "2")
	must(t, os.Chmod(b.path("closed"), 0))
	must(t, os.Chmod(b.path("folder"), 0))
	folder := NewFolder(b.dir, false)
	want := map[string]string{"closed": unreadable, "folder": unreadable}
	if got := reasons(b.index(b.snapshot(folder, 100).root)); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v", got)
	}
	var out bytes.Buffer
	_, err := folder.Capturer.Snapshot(t.Context(), b.key, &out, Wish{MaxBytes: 100, Ended: true})
	must(t, err)
	if index := b.index(b.receive(&out).root); len(index.Files) != 2 || len(index.Skipped) != 0 {
		t.Errorf("got %v", index)
	}
}

// growing changes the folder when the first part arrives.
type growing struct {
	bytes.Buffer
	change func()
}

func (g *growing) Write(p []byte) (int, error) {
	if g.change != nil {
		g.change()
		g.change = nil
	}
	return g.Buffer.Write(p)
}

func TestALogThatGrowsVoidsNoSnapshot(t *testing.T) {
	for _, steady := range []bool{true, false} {
		b := newBox(t)
		b.write("log", strings.Repeat("1", 20<<20))
		out := &growing{change: func() {
			file, err := os.OpenFile(b.path("log"), os.O_APPEND|os.O_WRONLY, 0)
			must(t, err)
			file.WriteString("more")
			file.Close()
			must(t, os.WriteFile(b.path("new"), nil, 0o644))
		}}
		folder := NewFolder(b.dir, steady)
		folder.Spare = t.TempDir()
		_, err := folder.Capturer.Snapshot(t.Context(), b.key, out, Wish{MaxBytes: 1 << 30})
		must(t, err)
		if index := b.index(b.receive(out).root); len(index.Files) != 1 {
			t.Errorf("steady %v: the snapshot has %v", steady, index.Files)
		}
		if index := b.index(b.snapshot(folder, 1<<30).root); index.Files[0].Size != 20<<20+4 || len(index.Files) != 2 {
			t.Errorf("the next snapshot has %v", index.Files)
		}
	}
}

func TestAnEmptyFolderHasNoTree(t *testing.T) {
	b := newBox(t)
	if got := b.snapshot(NewFolder(b.dir, false), 1); got.root != nothing {
		t.Error(got.root)
	}
}
