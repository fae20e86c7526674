package activity

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const completeZip, truncatedZip = "PK\x03\x04 tensors PK\x05\x06", "PK\x03\x04 tensors"

// fakeScript simulates a training script. It writes real files, and reports them to a history using a fake
// clock that is set in the past.
type fakeScript struct {
	*history
	t              *testing.T
	dir            string
	now, printedAt time.Time
}

func newFakeScript(t *testing.T) *fakeScript {
	s := &fakeScript{t: t, dir: t.TempDir(), now: time.Now().Add(-24 * time.Hour)}
	s.history = newHistory(Options{OnSave: func() {}, PrintedAt: func() time.Time { return s.printedAt }})
	return s
}

func (s *fakeScript) advanceClock(seconds float64) {
	s.now = s.now.Add(time.Duration(seconds * float64(time.Second)))
}

func (s *fakeScript) create(name, content string) *os.File {
	file, err := os.Create(filepath.Join(s.dir, name))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { file.Close() })
	s.append(file, content)
	return file
}

func (s *fakeScript) append(file *os.File, content string) {
	file.WriteString(content)
	s.recordModify(file.Name(), s.now)
}

func (s *fakeScript) save(name, content string, thenSeconds float64) {
	file := s.create(name, content)
	file.Close()
	s.recordClose(file.Name(), s.now)
	s.advanceClock(thenSeconds)
}

func (s *fakeScript) expectPhase(when string, wanted Phase, exit *CommandExit) {
	s.t.Helper()
	if exit != nil {
		exit.StartedAt, exit.EndedAt = s.now, s.now
	}
	if got := s.estimate(exit, s.now); got.Phase != wanted {
		s.t.Errorf("%s: got %s (%s), wanted %s", when, got.Phase, got.reason, wanted)
	}
}

func TestEstimateNamesTheHeuristicThatDecided(t *testing.T) {
	s := newFakeScript(t)
	expectReason := func(wanted reason, exit *CommandExit) {
		t.Helper()
		if got := s.estimate(exit, s.now).reason; got != wanted {
			t.Errorf("got %s, wanted %s", got, wanted)
		}
	}
	expectReason(reasonNoSavePending, nil)
	s.save("model", completeZip, 1)
	expectReason(reasonRecentWrite, nil)
	expectReason(reasonTooCostlyToRerun, &CommandExit{StartedAt: s.now.Add(-time.Hour), EndedAt: s.now})
	s.advanceClock(5)
	expectReason(reasonNoPrecedent, nil)
	s.save("optimizer", completeZip, 3600)
	s.save("model", completeZip, 30)
	expectReason(reasonStalled, nil)
	expectReason(reasonMoreFilesExpected, &CommandExit{EndedAt: s.now})
	s.save("optimizer", completeZip, 1)
	expectReason(reasonLastFileWritten, nil)
	s.save("model", truncatedZip, 1)
	expectReason(reasonPartialFiles, nil)
	expectReason(reasonSucceeded, &CommandExit{HasSucceeded: true})
}

func TestEarlierSavesPredictTheLastFileOfASave(t *testing.T) {
	s := newFakeScript(t)
	s.expectPhase("before any write", Calm, nil)
	s.save("a-1", completeZip, 1)
	s.expectPhase("just after a first file", Saving, nil)
	s.expectPhase("a failure there", Unsure, &CommandExit{})
	s.expectPhase("a kill there", Unsure, &CommandExit{IsKilled: true})
	s.advanceClock(29)
	s.expectPhase("in a first pause", Unsure, nil)
	s.save("b-1", completeZip, 3600)
	s.save("a-2", completeZip, 29)
	s.expectPhase("in the same pause of the second save", Saving, nil)
	s.expectPhase("a failure there", Saving, &CommandExit{})
	s.expectPhase("a success there", Finished, &CommandExit{HasSucceeded: true})
	s.save("b-2", completeZip, 0)
	s.expectPhase("a failure after its last file", Calm, &CommandExit{})
	s.advanceClock(0.5)
	s.expectPhase("soon after its last file", Calm, nil)
}

func TestASaveThatStallsBetweenFilesKeepsItsFallback(t *testing.T) {
	for name, test := range map[string]struct {
		interval, stall  float64
		prints           bool
		running, stopped Phase
	}{
		"a silent stall":             {600, 10, false, Saving, Unsure},
		"training has continued":     {600, 10, true, Unsure, Calm},
		"too long for a stall":       {600, 40, false, Unsure, Calm},
		"the next save is about due": {12, 10, false, Unsure, Calm},
	} {
		s := newFakeScript(t)
		s.save("config-1", "{}", 0)
		s.save("model-1", completeZip, test.interval)
		s.save("config-2", "{}", test.stall)
		if test.prints {
			s.printedAt = s.now
		}
		s.expectPhase(name, test.running, nil)
		s.recordSigterm(s.now)
		s.expectPhase(name+", after a stop", test.stopped, &CommandExit{})
	}
}

func TestSummaryWrittenOnSigtermDoesNotCompleteSave(t *testing.T) {
	s := newFakeScript(t)
	s.save("model", completeZip, 5)
	s.save("optimizer", completeZip, 3600)
	s.save("model", completeZip, 1)
	s.recordSigterm(s.now)
	s.advanceClock(1)
	s.save("summary", "{}", 1)
	s.expectPhase("after the summary", Saving, &CommandExit{})
	s.save("optimizer", completeZip, 0)
	s.expectPhase("after the missing file", Finished, &CommandExit{})
}

func TestEvenPausesBetweenShardsDoNotEndSave(t *testing.T) {
	for prints, phase := range map[bool]Phase{false: Unsure, true: Calm} {
		s := newFakeScript(t)
		for number := range 5 {
			s.save(fmt.Sprint("model-", number), strings.Repeat("w", largeFileBytes), 3)
			if prints {
				s.printedAt = s.now
			}
		}
		s.expectPhase(fmt.Sprint("with output between them: ", prints), phase, nil)
	}
}

func TestAStalledWriteIsNotQuiet(t *testing.T) {
	for _, content := range []string{"100\n", truncatedZip, strings.Repeat("w", largeFileBytes)} {
		s := newFakeScript(t)
		s.create("train.log", content)
		s.advanceClock(300)
		s.expectPhase(fmt.Sprint(len(content), " bytes"), Saving, nil)
	}
}

func TestSlowSaveIsNotMistakenForLog(t *testing.T) {
	s := newFakeScript(t)
	s.save("state", "step 10", 10)
	file := s.create("state", "")
	for range 100 {
		s.append(file, "w")
		s.advanceClock(0.3)
	}
	s.expectPhase("while it grows", Saving, nil)
	s.recordSigterm(s.now)
	file.Close()
	s.recordClose(file.Name(), s.now)
	s.expectPhase("after a stop", Saving, &CommandExit{})
}

func TestFilesWrittenEveryStepDoNotDelaySnapshots(t *testing.T) {
	s := newFakeScript(t)
	log := s.create("model.pt", "")
	for step := range 20 {
		s.append(log, "a step\n")
		s.save(fmt.Sprint("row-", step), "1", 0)
		s.save("status", "1", 0.5)
	}
	s.expectPhase("a log, rows and a status file", Calm, nil)
	s.save("row-20", "1", 0)
	s.expectPhase("between a row and its status", Saving, nil)
}

func TestAFileThatStaysOpenAcrossASaveIsNoPartOfIt(t *testing.T) {
	s := newFakeScript(t)
	s.create("any", "begun\n")
	s.advanceClock(6)
	s.save("model", completeZip, 3)
	s.expectPhase("after the save", Unsure, nil)
}

func TestFileLeftByCrashedWorkerCountsAsPartial(t *testing.T) {
	header := `{"w":{"data_offsets":[0,4]}}`
	tensors := string(binary.LittleEndian.AppendUint64(nil, uint64(len(header)))) + header + "wwww"
	large := strings.Repeat("w", largeFileBytes)
	for name, test := range map[string]struct {
		first, second string
		phase         Phase
	}{
		"emptied": {"1", "", Saving}, "shorter": {large, "w", Saving}, "half of an archive": {completeZip, truncatedZip, Saving},
		"half of safetensors": {tensors, tensors[:len(tensors)-1], Saving}, "whole safetensors": {tensors, tensors, Calm},
	} {
		s := newFakeScript(t)
		s.save("state", test.first, 600)
		s.save("state", test.second, 30)
		s.expectPhase(name, test.phase, nil)
		s.expectPhase(name+", at the end", test.phase, &CommandExit{})
	}
}

func TestLateEventsDoNotHideAnInterruptedRewrite(t *testing.T) {
	large := strings.Repeat("w", largeFileBytes)
	for name, test := range map[string]struct{ saved, left string }{
		"small and emptied": {completeZip, ""}, "large and emptied": {large, ""}, "large and half-written": {large, large[:largeFileBytes/2]},
	} {
		for _, isKilled := range []bool{false, true} {
			dir := t.TempDir()
			os.WriteFile(dir+"/state", []byte(test.saved), 0o644)
			w := Watch(Options{Roots: []string{dir}, IsExcluded: func(string) bool { return false }, OnSave: func() {}, PrintedAt: time.Now}, nil)
			// Holding the watcher's lock delays all events until the three writes are over.
			w.withCurrentState(func() {
				for _, content := range []string{test.saved, test.saved, test.left} {
					os.WriteFile(dir+"/state", []byte(content), 0o644)
				}
			})
			if !isKilled {
				w.RecordSigterm()
			}
			if got := w.Estimate(&CommandExit{EndedAt: time.Now(), IsKilled: isKilled}).Phase; got != Saving {
				t.Errorf("%s, killed %t: got %s", name, isKilled, got)
			}
			w.Stop()
		}
	}
}

func TestSlowTruncationDuringStopCountsAsPartial(t *testing.T) {
	s := newFakeScript(t)
	s.save("state", strings.Repeat("w", largeFileBytes), 30)
	// This simulates a size that was measured while the next write was already truncating the file.
	s.save("state", "", 1)
	s.recordSigterm(s.now)
	s.advanceClock(5)
	s.save("state", "", 0)
	s.expectPhase("after the stop", Saving, &CommandExit{})
}

func TestAFileThatStaysSmallerIsTrustedAgain(t *testing.T) {
	s := newFakeScript(t)
	s.save("model", strings.Repeat("w", largeFileBytes), 10)
	s.save("model", completeZip, 10)
	s.save("model", completeZip, 10)
	s.expectPhase("after a second small save", Calm, nil)

	s = newFakeScript(t)
	s.save("errors", "a warning", 1)
	for range 70 {
		s.save("errors", "", 1)
	}
	s.expectPhase("after a minute of empty rewrites", Calm, nil)

	s = newFakeScript(t)
	for _, size := range []int{900, 800, 800} {
		s.save("status", strings.Repeat("s", size), 0.1)
	}
	s.expectPhase("after a kill, with a status that was once longer", Calm, &CommandExit{IsKilled: true})
}

func TestScriptConfirmationCompletesSave(t *testing.T) {
	s := newFakeScript(t)
	s.save("model", completeZip, 0.01)
	s.confirmedAt = s.now
	s.expectPhase("while it runs", Calm, nil)
	s.expectPhase("after a kill", Finished, &CommandExit{IsKilled: true})
}

func TestInotifyOverflowForcesRescanAndWatchesNewFolders(t *testing.T) {
	dir := t.TempDir()
	w := Watch(Options{Roots: []string{dir}, IsExcluded: func(string) bool { return false }, OnSave: func() {}, PrintedAt: time.Now}, nil)
	defer w.Stop()
	w.Changes()
	var queued int
	limit, _ := os.ReadFile("/proc/sys/fs/inotify/max_queued_events")
	fmt.Sscan(string(limit), &queued)
	w.withCurrentState(func() {
		for range queued/2 + 1 {
			os.Symlink("x", dir+"/link")
			os.Remove(dir + "/link")
		}
		os.Mkdir(dir+"/late", 0o755)
	})
	if _, isComplete := w.Changes(); isComplete {
		t.Error("the overflow went unnoticed")
	}
	os.WriteFile(dir+"/late/file", nil, 0o644)
	if paths, isComplete := w.Changes(); !isComplete || !paths[dir+"/late/file"] {
		t.Errorf("got %v", paths)
	}
}

func TestSigintDoesNotCompleteTheSaveThatItAborts(t *testing.T) {
	s := newFakeScript(t)
	s.save("model", completeZip, 5)
	s.save("optimizer", completeZip, 3600)
	file := s.create("model", completeZip)
	s.recordSigterm(s.now)
	s.advanceClock(1)
	s.append(file, "")
	file.Close()
	s.recordClose(file.Name(), s.now)
	s.expectPhase("after Python has closed the file", Saving, &CommandExit{GotSigint: true, HasExitCodeZero: true})
	s.save("model", completeZip, 1)
	s.save("optimizer", completeZip, 0)
	s.expectPhase("after the handler's own save", Finished, &CommandExit{GotSigint: true})
}

func TestALogThatIsReopenedJustAfterItsCreationIsNoSave(t *testing.T) {
	for name, reopen := range map[string]func(s *fakeScript, path string){
		"after a rename": func(s *fakeScript, path string) { s.recordRename(path, s.now) },
		"to rewrite it":  func(s *fakeScript, path string) { os.Truncate(path, 0) },
	} {
		s := newFakeScript(t)
		// The events of the file's creation arrive when its next writer has already begun.
		log := s.create("log_rank0", "step,loss\n")
		s.recordClose(log.Name(), s.now)
		s.save("log_rank1", "step,loss\n", 0)
		reopen(s, log.Name())
		log.Seek(0, io.SeekEnd)
		for range 3 {
			for range 10 {
				s.append(log, "1\n")
				s.advanceClock(1)
			}
			s.save("model", completeZip, 1)
		}
		s.expectPhase(name, Calm, nil)
		s.recordSigterm(s.now)
		s.expectPhase(name+", at a stop", Calm, &CommandExit{})
	}
}

func TestASlowShardJustAfterTheFirstOneIsNoLog(t *testing.T) {
	s := newFakeScript(t)
	s.save("shard-0", "tensors", 0)
	shard := s.create("shard-1", "")
	for range 10 {
		s.append(shard, "t")
		s.advanceClock(1)
	}
	s.expectPhase("while it grows", Saving, nil)
}

func TestAnOpenFileThatReplacesAnOldOneIsALogOnlyAfterARename(t *testing.T) {
	for isSave, arrive := range map[bool]func(*history, string, time.Time){
		false: (*history).recordRename, true: (*history).recordScannedFile,
	} {
		s := newFakeScript(t)
		s.save("rows", "step,loss\n", 100)
		file, err := os.OpenFile(filepath.Join(s.dir, "rows"), os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		delete(s.versions, file.Name())
		arrive(s.history, file.Name(), s.now)
		for range 30 {
			s.append(file, "1\n")
			s.advanceClock(1)
		}
		if got := len(s.filesBeingSaved(s.now)) > 0; got != isSave {
			t.Errorf("is being saved: got %v, wanted %v", got, isSave)
		}
	}
}
