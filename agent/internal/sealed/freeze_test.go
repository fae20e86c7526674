package sealed

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"dekuper.io/agent/internal/activity"
)

func startWatcher(t *testing.T, output *Folder, more ...string) *activity.Watcher {
	options := activity.Options{Roots: append(more, output.dir, output.work), IsExcluded: output.Excludes, OnSave: func() {}, PrintedAt: time.Now}
	watcher := activity.Watch(options, nil)
	t.Cleanup(watcher.Stop)
	return watcher
}

func freeze(t *testing.T, watcher *activity.Watcher, folders ...*Folder) {
	t.Helper()
	for {
		instant, err := Freeze(watcher, Wish{}, folders...)
		must(t, err)
		if instant != nil {
			return
		}
	}
}

// frozenFiles takes a snapshot of a frozen folder, and returns the files' contents by path, or nil if the
// snapshot was discarded.
func (b *box) frozenFiles(folder *Folder) map[string]string {
	got, _ := b.snapshotWith(folder, Wish{IsFrozen: true})
	if got.root == nothing {
		return nil
	}
	files := map[string]string{}
	index := b.index(got.root)
	b.to = b.t.TempDir()
	b.openWhole(got.root)
	for _, file := range index.Files {
		text, _ := os.ReadFile(b.to + "/" + file.Path)
		files[file.Path] = string(text)
	}
	return files
}

func TestFreezeIsConsistentAcrossFoldersUnderContinuousWrites(t *testing.T) {
	b, state := newBox(t), t.TempDir()
	output, checkpoint := NewOutput(t.TempDir(), b.dir), NewFolder(state, true)
	output.Spare, checkpoint.Spare = t.TempDir(), t.TempDir()
	watcher := startWatcher(t, output, state)
	rows, err := os.Create(b.path("rows"))
	must(t, err)
	defer rows.Close()
	var job sync.WaitGroup
	var isDone atomic.Bool
	defer job.Wait()
	defer isDone.Store(true)
	job.Go(func() {
		for row := 1; !isDone.Load(); row++ {
			fmt.Fprintln(rows, row)
			os.WriteFile(state+"/next", []byte(strconv.Itoa(row)), 0o644)
			os.Rename(state+"/next", state+"/position")
			time.Sleep(100 * time.Microsecond)
		}
	})
	for checked := 0; checked < 20; {
		freeze(t, watcher, checkpoint, output)
		saved, written := b.frozenFiles(checkpoint), b.frozenFiles(output)
		if saved == nil || written == nil {
			continue
		}
		position, _ := strconv.Atoi(saved["position"])
		if count := strings.Count(written["rows"], "\n"); count != position && count != position+1 {
			t.Fatalf("position %d with %d rows", position, count)
		}
		checked++
	}
}

func TestATruncationCountsAsASaveBeforeItsEventArrives(t *testing.T) {
	b, unwatched := newBox(t), t.TempDir()+"/link"
	b.write("last.pt", "weights")
	b.write("empty", "")
	must(t, os.Link(b.path("last.pt"), unwatched))
	output := NewOutput(b.dir, t.TempDir())
	defer output.Capturer.ThawExcept()
	watcher := startWatcher(t, output)
	freeze(t, watcher, output)
	if watcher.Estimate(nil).Phase != activity.Calm {
		t.Fatal("a file that was always empty counts as a save")
	}
	// Truncating the file through a hard link elsewhere causes no event in the watched folder.
	writer, err := os.Create(unwatched)
	must(t, err)
	defer writer.Close()
	freeze(t, watcher, output)
	if got := watcher.Estimate(nil); got.Phase != activity.Saving || !slices.Equal(got.Partial, []string{b.path("last.pt")}) {
		t.Errorf("got %+v", got)
	}
}

func TestEventsGiveTheSameTreeAsAWalk(t *testing.T) {
	b := newBox(t)
	b.write("data/a", "input")
	b.write("data/b", "input")
	output := NewOutput(t.TempDir(), b.dir)
	watcher := startWatcher(t, output)
	for i, change := range []func(){
		func() { b.write("first", "1") },
		func() { b.write("new/deep/file", "2"); b.write("data/a", "changed"); b.write(".git/index", "") },
		func() { b.folder("empty"); b.link("latest", "new"); b.link("outside", "/etc") },
		func() { must(t, os.Remove(b.path("new/deep/file"))) },
		func() { b.write("new/deep/file", "3"); must(t, os.Rename(b.path("new"), b.path("moved"))) },
		func() { b.write("moved/deep/more", "4"); b.write("other/deep/more", "5") },
		func() { must(t, os.RemoveAll(b.path("other"))); b.link("other", "moved") },
	} {
		change()
		if output.Capturer.written != nil {
			output.Capturer.written.expiresAt = time.Now().Add(time.Hour)
		}
		freeze(t, watcher, output)
		byEvents, _ := b.snapshotWith(output, Wish{IsFrozen: true})
		if byWalk := b.snapshot(output, 1<<30); byEvents.root != byWalk.root {
			t.Errorf("change %d: got %s, wanted %s", i, encode(b.index(byEvents.root)), encode(b.index(byWalk.root)))
		}
	}
}

func TestARescanFindsWritesThroughMmap(t *testing.T) {
	b := newBox(t)
	b.write("table", "0")
	output := NewOutput(t.TempDir(), b.dir)
	watcher := startWatcher(t, output)
	freeze(t, watcher, output)
	file, err := os.OpenFile(b.path("table"), os.O_RDWR, 0)
	must(t, err)
	defer file.Close()
	memory, err := syscall.Mmap(int(file.Fd()), 0, 1, syscall.PROT_WRITE, syscall.MAP_SHARED)
	must(t, err)
	defer syscall.Munmap(memory)
	output.Capturer.written.expiresAt = time.Time{}
	// The second write through the mapping does not change the file's modification time.
	for _, value := range []string{"1", "2"} {
		copy(memory, value)
		freeze(t, watcher, output)
		if got := b.frozenFiles(output)["table"]; got != value {
			t.Errorf("got %q, wanted %q", got, value)
		}
	}
}

func TestFreezeWorksWithoutInotify(t *testing.T) {
	b := newBox(t)
	b.write("model", "1")
	folder := NewFolder(b.dir, true)
	folder.Spare = t.TempDir()
	freeze(t, nil, folder)
	b.rewrite("model", "2")
	if got := b.frozenFiles(folder)["model"]; got != "1" {
		t.Errorf("got %q", got)
	}
}

func TestRestoreNeverSkipsFilesBecauseOfTheirNames(t *testing.T) {
	b := newBox(t)
	for _, name := range []string{"sft_epoch3/checkpoint-1/optimizer.pt", "sft_epoch3/checkpoint-2/training_args.bin", "step_9/open.pt"} {
		b.write(name, "PK\x03\x04 and half")
	}
	b.write("empty.safetensors", "")
	open, err := os.OpenFile(b.path("step_9/open.pt"), os.O_WRONLY, 0)
	must(t, err)
	defer open.Close()
	_, err = NewFolder(b.to, true).Restorer.Restore(t.Context(), b.key, b.store, []string{b.snapshot(NewFolder(b.dir, true), 1<<30).root})
	must(t, err)
	sameFolders(t, b.dir, b.to)
}

func TestLegacyPartialFilesAreNotRestored(t *testing.T) {
	index := &tree{Files: []*treeFile{
		{Path: "checkpoint-1/model.pt"}, {Path: "checkpoint-2/model.pt", Unfinished: true}, {Path: "checkpoint-2/config.json", Unfinished: true},
		{Path: "step-3.pt", Unfinished: true}, {Path: "train.log", Unfinished: true},
	}}
	var kept []string
	for _, file := range withoutLegacyPartialFiles([]*tree{index})[0].Files {
		kept = append(kept, file.Path)
	}
	if !slices.Equal(kept, []string{"checkpoint-1/model.pt", "train.log"}) {
		t.Errorf("got %v", kept)
	}
}

func TestAHalfWrittenFileOfAVolumeStaysAtTheVersionThatTheReceiverHas(t *testing.T) {
	b := newBox(t)
	b.write("model", "first")
	b.write("log", "1")
	volume := NewVolume(b.dir)
	first := b.snapshot(volume, 100)
	b.rewrite("model", "the second")
	// The test pretends that this snapshot never reaches the node.
	b.snapshot(volume, 100, first.tree...)
	b.rewrite("model", "3")
	b.rewrite("log", "12")
	b.rewrite("new", "PK\x03\x04 and half")
	got, report := b.snapshotWith(volume, Wish{Have: first.tree, Partial: []string{b.path("model"), b.path("log"), b.path("new")}})
	if files := b.index(got.root).Files; len(files) != 2 || files[0].Size != 2 || files[1].Size != 5 {
		t.Errorf("got %s", encode(files))
	}
	if fmt.Sprint(report.HalfWritten, report.Skipped) != "[model] [new (unfinished)]" {
		t.Errorf("got %+v", report)
	}
}

func TestAVolumeKeepsAFileWhoseTruncationHasNoEventYet(t *testing.T) {
	b, unwatched := newBox(t), t.TempDir()+"/link"
	b.write("model", "first")
	must(t, os.Link(b.path("model"), unwatched))
	volume, watcher := NewVolume(b.dir), startWatcher(t, NewOutput(b.dir, t.TempDir()))
	first := b.snapshot(volume, 100)
	writer, err := os.Create(unwatched)
	must(t, err)
	defer writer.Close()
	if _, report := b.snapshotWith(volume, Wish{Have: first.tree, Watcher: watcher}); fmt.Sprint(report.HalfWritten) != "[model]" {
		t.Errorf("got %+v", report)
	}
}

func TestTreeWithoutWorkFlagsRestoresToOutputAndYieldsToNewFiles(t *testing.T) {
	b := newBox(t)
	b.write("model", "old")
	released := b.index(b.snapshot(NewFolder(b.dir, false), 100).root)
	released.Files[0].exact = exact{}
	first := sent{root: b.put(*released)}
	work := t.TempDir()
	folder := NewOutput(b.to, work)
	_, err := folder.Restorer.Restore(t.Context(), b.key, b.store, []string{first.root})
	must(t, err)
	sameFolders(t, b.dir, b.to)
	must(t, os.WriteFile(work+"/model", []byte("newer"), 0o644))
	if index := b.index(b.snapshot(folder, 100).root); len(index.Files) != 1 || !index.Files[0].Work || len(index.Skipped) > 0 {
		t.Errorf("got %+v", index)
	}
}
