package sealed

import (
	"maps"
	"os"
	"testing"
	"time"
)

// saves is the history of a command that writes these files in turn, each at its millisecond.
func saves(writes ...any) (h history) {
	h.counts, h.versions = map[string]int{}, map[string]int{}
	for at := 0; at < len(writes); at += 2 {
		name, moment := writes[at].(string), after(writes[at+1].(int))
		h.writes = append(h.writes, write{name, moment, moment})
		h.counts[seriesOf(name)]++
		h.versions[name]++
	}
	return h
}

func after(milliseconds int) time.Time {
	return day.Add(time.Duration(milliseconds) * time.Millisecond)
}

func TestASaveIsUnderWayUntilItsLastFileIsWritten(t *testing.T) {
	both := []string{"model.pt", "optim.pt"}
	// Each save takes 5 s between its files, and one comes every minute.
	slow := []any{"model.pt", 0, "optim.pt", 5000, "model.pt", 60_000, "optim.pt", 65_000, "model.pt", 120_000}
	var fast []any
	for at := 0; at < 10_000; at += 400 {
		fast = append(fast, "model.pt", at, "optim.pt", at+20)
	}
	for name, one := range map[string]struct {
		past     history
		whole    []string
		now      int
		cut      *Cut
		isInSave bool
	}{
		"just after a first file":           {past: saves("model.pt", 0), whole: both[:1], now: 500, isInSave: true},
		"a while after the first save":      {past: saves("model.pt", 0, "optim.pt", 100), whole: both, now: 3000},
		"between two files of a slow save":  {past: saves(slow...), whole: both, now: 124_000, isInSave: true},
		"after a slow save":                 {past: saves(append(slow, "optim.pt", 125_000)...), whole: both, now: 128_000},
		"between two fast saves":            {past: saves(fast...), whole: both, now: 9850},
		"between two files of a fast save":  {past: saves(append(fast, "model.pt", 10_000)...), whole: both, now: 10_030, isInSave: true},
		"just after the only file":          {past: saves("model.pt", 0, "model.pt", 50), whole: both[:1], now: 51},
		"the same beside a restored shard":  {past: saves("shard0", 0, "shard0", 50), whole: []string{"shard0", "shard1"}, now: 51},
		"killed between two files":          {past: saves(slow...), whole: both, cut: &Cut{IsKilled: true, FailedAt: after(122_000)}, isInSave: true},
		"killed after the last file":        {past: saves(slow[:8]...), whole: both, cut: &Cut{IsKilled: true, FailedAt: after(65_010)}},
		"ended by SIGTERM between two":      {past: saves(slow...), whole: both, cut: &Cut{TermAt: after(122_000)}, isInSave: true},
		"saved only the model upon SIGTERM": {past: saves(slow...), whole: both, cut: &Cut{TermAt: after(119_000)}},
	} {
		var cut Cut
		if one.cut != nil {
			cut = *one.cut
		}
		if got := one.past.isInSave(one.whole, one.cut != nil, cut, after(one.now)); got != one.isInSave {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestAFrozenFolderIsCopiedAsItWasAndCountsItsSaves(t *testing.T) {
	b := newBox(t)
	folder := NewFolder(b.dir, true)
	folder.Spare = t.TempDir()
	folder.Follow()
	defer folder.activity.Load().stop()
	for _, step := range []string{"1", "2", "3"} {
		b.rewrite("rank7.pt", step)
		b.rewrite("optim.pt", step)
		b.rewrite("train.log", step)
		folder.activity.Load().catchUp()
	}
	folder.now = func() time.Time { return time.Now().Add(time.Minute) }
	moment, err := folder.Freeze(Wish{})
	must(t, err)
	if moment.IsSaving || !maps.Equal(moment.Saves, map[string]int{"rankN.pt": 3, "optim.pt": 3}) {
		t.Fatalf("got %+v", moment)
	}
	b.rewrite("rank7.pt", "later")
	got, _ := b.snapshotWith(folder, Wish{IsFrozen: true})
	for _, file := range b.index(got.root).Files {
		if file.Size != 1 {
			t.Errorf("%s is of a later save", file.Path)
		}
	}
	if again, _ := b.snapshotWith(folder, Wish{IsFrozen: true}); again.root != nothing {
		t.Error("a folder that is not frozen was taken as if it were")
	}
}

func TestAFolderThatAnotherWorkerHasNotFinishedIsLeftOut(t *testing.T) {
	b := newBox(t)
	b.writeAll(twoWhole)
	folder := NewFolder(b.dir, true)
	moment, err := folder.Freeze(Wish{})
	must(t, err)
	if got := moment.Numbered["step_"]; len(got) != 2 || got[0] != "step_2" {
		t.Errorf("got %+v", moment)
	}
	got, _ := b.snapshotWith(folder, Wish{IsFrozen: true, HeldBack: []string{"step_2"}})
	if files := b.index(got.root).Files; len(files) != 2 || files[1].Path != "step_1/optim.pt" {
		t.Errorf("got %v", files)
	}
}

func TestASaveThatNobodyHasCopiedDoesNotCountOnceItIsRewritten(t *testing.T) {
	for name, one := range map[string]struct {
		opened             string
		hasEnded, isSaving bool
	}{
		"in place":                     {opened: "model.pt", isSaving: true},
		"in place, until it is killed": {opened: "model.pt", hasEnded: true, isSaving: true},
		"under another name":           {opened: "next.pt"},
		"so, until it is killed":       {opened: "next.pt", hasEnded: true},
	} {
		b := newBox(t)
		folder := NewFolder(b.dir, true)
		folder.Follow()
		defer folder.activity.Load().stop()
		b.rewrite("optim.pt", "1")
		b.rewrite("next.pt", "1")
		must(t, os.Rename(b.path("next.pt"), b.path("model.pt")))
		past := folder.activity.Load()
		past.catchUp()
		past.lock.Lock()
		for at := range past.writes {
			past.writes[at].began, past.writes[at].ended = day, day
		}
		past.lock.Unlock()
		file, err := os.Create(b.path(one.opened))
		must(t, err)
		defer file.Close()
		file.WriteString("half")
		info, _ := file.Stat()
		open, cut := map[FileID]bool{IDOf(info): true}, Cut{}
		if one.hasEnded {
			file.Close()
			open, cut = nil, Cut{Broken: open, IsKilled: true, FailedAt: time.Now()}
		}
		moment, err := folder.Freeze(Wish{Ended: one.hasEnded, Writing: func() (map[FileID]bool, Cut) { return open, cut }})
		if must(t, err); moment.IsSaving != one.isSaving {
			t.Errorf("%s: got %+v", name, moment)
		} else if got, _ := b.snapshotWith(folder, Wish{IsFrozen: true}); !one.isSaving {
			if index := b.index(got.root); len(index.Files) != 2 || reasons(index)["next.pt"] != unfinished {
				t.Errorf("%s: got %+v", name, index)
			}
		}
	}
}

func TestAFileThatStaysEmptyHoldsUpNoCheckpointForLong(t *testing.T) {
	b := newBox(t)
	b.write("status", "busy")
	folder, now := NewFolder(b.dir, true), time.Now()
	folder.now = func() time.Time { return now }
	b.snapshot(folder, 100)
	b.rewrite("status", "")
	for _, isRepaired := range []bool{true, false} {
		moment, err := folder.Freeze(Wish{})
		if must(t, err); moment.IsRepaired != isRepaired {
			t.Errorf("got %+v", moment)
		}
		now = now.Add(longestDoubt)
	}
}
