package sealed

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

func (b *box) commit(spare string, task Task) (*Folder, *FreezeResult) {
	folder := NewFolder(b.dir, true)
	folder.Spare = spare
	b.t.Cleanup(func() { folder.Capturer.ThawExcept() })
	result, err := Freeze(nil, Wish{IsCommit: true, Task: task}, folder)
	must(b.t, err)
	folder.Capturer.Confirm("")
	return folder, result
}

func (b *box) openForWriting(name string) *os.File {
	file, err := os.OpenFile(b.path(name), os.O_RDWR, 0)
	must(b.t, err)
	b.t.Cleanup(func() { file.Close() })
	return file
}

func TestACommitPreservesMoreFilesThanItCanKeepOpen(t *testing.T) {
	defer func(limit int) { maxOpenFiles = limit }(maxOpenFiles)
	maxOpenFiles = 1
	bufferedBytes.Add(maxBufferedBytes)
	defer bufferedBytes.Add(-maxBufferedBytes)
	b := newBox(t)
	b.writeAll("a bb ccc")
	folder, _ := b.commit(t.TempDir(), Task{})
	for _, name := range []string{"a", "bb", "ccc"} {
		b.rewrite(name, "later")
	}
	if got := fmt.Sprint(b.frozenFiles(folder)); got != "map[a:a bb:bb ccc:ccc]" {
		t.Errorf("got %s", got)
	}
}

func TestOnlyOverwrittenFilesAreCopiedAndHolesStayHoles(t *testing.T) {
	b := newBox(t)
	b.write("rows", "first")
	must(t, os.Truncate(b.path("rows"), 1<<30))
	folder, _ := b.commit(t.TempDir(), Task{})
	held := folder.Capturer.frozen[""].Files[0].held
	localBytes := func() int64 {
		held.lock.RLock()
		defer held.lock.RUnlock()
		if held.local == nil {
			return 0
		}
		info, err := held.local.Stat()
		must(t, err)
		return info.Sys().(*syscall.Stat_t).Blocks * 512
	}
	before := localBytes()
	b.rewrite("rows", "later")
	start := make([]byte, 5)
	_, err := held.ReadAt(start, 0)
	must(t, err)
	if after := localBytes(); before != 0 || after == 0 || after > 4<<20 || string(start) != "first" {
		t.Errorf("the copy took %d and then %d bytes, and begins with %q", before, after, start)
	}
}

func TestWithoutRoomForACopyACommitFailsAndASnapshotIsReported(t *testing.T) {
	b := newBox(t)
	b.write("db", strings.Repeat("1", ownParts))
	b.openForWriting("db")
	folder, result := b.commit("/no/such/folder", Task{})
	_, report := b.snapshotWith(folder, Wish{IsFrozen: true})
	if !strings.HasPrefix(result.Problem, `"db" cannot be preserved`) || !strings.HasPrefix(report.Discarded, `"db"`) {
		t.Errorf("got %q and %q", result.Problem, report.Discarded)
	}
}

func TestALocalCopyLeavesHalfOfTheFreeSpace(t *testing.T) {
	local, err := newLocalCopy(t.TempDir())
	must(t, err)
	defer local.release()
	var disk syscall.Statfs_t
	must(t, syscall.Fstatfs(int(local.Fd()), &disk))
	free := int64(disk.Bavail) * disk.Bsize
	if local.checkRoom(free/10, free/10) != nil || local.checkRoom(free/10*9, free/10*9) == nil {
		t.Error("a tenth must fit, and nine tenths must not")
	}
}

func TestAWriterIsPausedBeforeItsLeaseExpires(t *testing.T) {
	usual := leaseBreakTime
	defer func() { leaseBreakTime = usual }()
	leaseBreakTime = func() time.Duration { return time.Millisecond }
	b := newBox(t)
	b.write("model", strings.Repeat("1", ownParts))
	paused, resumed, written := make(chan bool), make(chan bool), make(chan error)
	// Without room for a local copy, the writer has to wait for the commit's snapshot.
	folder, _ := b.commit("/no/such/folder", Task{Pause: func() (func(), error) {
		close(paused)
		return func() { close(resumed) }, nil
	}})
	go func() { written <- os.WriteFile(b.path("model"), nil, 0o644) }()
	<-paused
	if got := len(b.frozenFiles(folder)["model"]); got != ownParts {
		t.Errorf("got %d bytes", got)
	}
	folder.Capturer.Thaw("")
	<-resumed
	must(t, <-written)
}

func TestEveryWriteThroughMmapReachesTheNextSnapshot(t *testing.T) {
	b := newBox(t)
	b.write("table", strings.Repeat("0", ownParts))
	output := NewOutput(t.TempDir(), b.dir)
	output.Spare = t.TempDir()
	watcher := startWatcher(t, output)
	freeze(t, watcher, output)
	memory, err := syscall.Mmap(int(b.openForWriting("table").Fd()), 0, ownParts, syscall.PROT_WRITE, syscall.MAP_SHARED)
	must(t, err)
	defer syscall.Munmap(memory)
	var last sent
	for _, value := range []string{"1", "2", "3"} {
		output.Capturer.written.expiresAt = time.Now().Add(time.Hour)
		copy(memory, value)
		_, err := Freeze(watcher, Wish{Task: Task{MappedFiles: func() []string { return []string{b.path("table")} }}}, output)
		must(t, err)
		last, _ = b.snapshotWith(output, Wish{IsFrozen: true, Have: last.tree})
		b.to = t.TempDir()
		b.openWhole(last.root)
		if got, _ := os.ReadFile(b.to + "/table"); string(got[:1]) != value {
			t.Errorf("got %q, wanted %q", got[:1], value)
		}
	}
}
