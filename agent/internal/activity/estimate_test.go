package activity

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const whole, half = "PK\x03\x04 tensors PK\x05\x06", "PK\x03\x04 tensors"

// script writes real files, and tells a history of them by a clock of its own, which lies in the past.
type script struct {
	*history
	t              *testing.T
	dir            string
	now, printedAt time.Time
}

func newScript(t *testing.T) *script {
	s := &script{t: t, dir: t.TempDir(), now: time.Now().Add(-24 * time.Hour)}
	s.history = newHistory(Options{OnSave: func() {}, PrintedAt: func() time.Time { return s.printedAt }})
	return s
}

func (s *script) wait(seconds float64) {
	s.now = s.now.Add(time.Duration(seconds * float64(time.Second)))
}

func (s *script) create(name, content string) *os.File {
	file, err := os.Create(filepath.Join(s.dir, name))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { file.Close() })
	s.append(file, content)
	return file
}

func (s *script) append(file *os.File, content string) {
	file.WriteString(content)
	s.modified(file.Name(), s.now)
}

func (s *script) save(name, content string, thenSeconds float64) {
	file := s.create(name, content)
	file.Close()
	s.closed(file.Name(), s.now)
	s.wait(thenSeconds)
}

func (s *script) expect(when string, wanted Phase, end *End) {
	s.t.Helper()
	if end != nil {
		end.Began, end.At = s.now, s.now
	}
	if got := s.estimate(end, s.now).Phase; got != wanted {
		s.t.Errorf("%s: got %s, wanted %s", when, got, wanted)
	}
}

func TestEarlierSavesTellWhereOneEnds(t *testing.T) {
	s := newScript(t)
	s.expect("before any write", Calm, nil)
	s.save("a-1", whole, 1)
	s.expect("just after a first file", Saving, nil)
	s.expect("a failure there", Unsure, &End{})
	s.expect("a kill there", Unsure, &End{IsKilled: true})
	s.wait(29)
	s.expect("in a first pause", Unsure, nil)
	s.save("b-1", whole, 3600)
	s.save("a-2", whole, 29)
	s.expect("in the same pause of the second save", Saving, nil)
	s.expect("a failure there", Saving, &End{})
	s.expect("a success there", Finished, &End{HasSucceeded: true})
	s.save("b-2", whole, 0)
	s.expect("a failure after its last file", Calm, &End{})
	s.wait(0.5)
	s.expect("soon after its last file", Calm, nil)
}

func TestASaveThatStallsBetweenFilesKeepsItsFallback(t *testing.T) {
	for about, test := range map[string]struct {
		interval, stall  float64
		prints           bool
		running, stopped Phase
	}{
		"a silent stall":             {600, 10, false, Saving, Unsure},
		"training has continued":     {600, 10, true, Unsure, Calm},
		"too long for a stall":       {600, 40, false, Unsure, Calm},
		"the next save is about due": {12, 10, false, Unsure, Calm},
	} {
		s := newScript(t)
		s.save("config-1", "{}", 0)
		s.save("model-1", whole, test.interval)
		s.save("config-2", "{}", test.stall)
		if test.prints {
			s.printedAt = s.now
		}
		s.expect(about, test.running, nil)
		s.terminate(s.now)
		s.expect(about+", after a stop", test.stopped, &End{})
	}
}

func TestASummaryOnTermCompletesNoSave(t *testing.T) {
	s := newScript(t)
	s.save("model", whole, 5)
	s.save("optimizer", whole, 3600)
	s.save("model", whole, 1)
	s.terminate(s.now)
	s.wait(1)
	s.save("summary", "{}", 1)
	s.expect("after the summary", Saving, &End{})
	s.save("optimizer", whole, 0)
	s.expect("after the missing file", Finished, &End{})
}

func TestEvenPausesBetweenShardsEndNoSave(t *testing.T) {
	for prints, phase := range map[bool]Phase{false: Unsure, true: Calm} {
		s := newScript(t)
		for number := range 5 {
			if s.save(fmt.Sprint("model-", number), strings.Repeat("w", largeBytes), 3); prints {
				s.printedAt = s.now
			}
		}
		s.expect(fmt.Sprint("with output between them: ", prints), phase, nil)
	}
}

func TestAStalledWriteIsNotQuiet(t *testing.T) {
	for _, content := range []string{"100\n", half, strings.Repeat("w", largeBytes)} {
		s := newScript(t)
		s.create("train.log", content)
		s.wait(300)
		s.expect(fmt.Sprint(len(content), " bytes"), Saving, nil)
	}
}

func TestASlowSaveIsNoLog(t *testing.T) {
	s := newScript(t)
	s.save("state", "step 10", 10)
	file := s.create("state", "")
	for range 100 {
		s.append(file, "w")
		s.wait(0.3)
	}
	s.expect("while it grows", Saving, nil)
	s.terminate(s.now)
	file.Close()
	s.closed(file.Name(), s.now)
	s.expect("after a stop", Saving, &End{})
}

func TestFilesThatFollowTheStepsHoldNothingUp(t *testing.T) {
	s := newScript(t)
	log := s.create("model.pt", "")
	for step := range 20 {
		s.append(log, "a step\n")
		s.save(fmt.Sprint("row-", step), "1", 0)
		s.save("status", "1", 0.5)
	}
	s.expect("a log, rows and a status file", Calm, nil)
	s.save("row-20", "1", 0)
	s.expect("between a row and its status", Saving, nil)
}

func TestAFileThatStaysOpenAcrossASaveIsNoPartOfIt(t *testing.T) {
	s := newScript(t)
	s.create("any", "begun\n")
	s.wait(6)
	s.save("model", whole, 3)
	s.expect("after the save", Unsure, nil)
}

func TestWhatADeadWorkerHasLeftIsNoSaveWhileItsLauncherLives(t *testing.T) {
	header := `{"w":{"data_offsets":[0,4]}}`
	tensors := string(binary.LittleEndian.AppendUint64(nil, uint64(len(header)))) + header + "wwww"
	large := strings.Repeat("w", largeBytes)
	for about, test := range map[string]struct {
		first, second string
		phase         Phase
	}{
		"emptied": {"1", "", Saving}, "shorter": {large, "w", Saving}, "half of an archive": {whole, half, Saving},
		"half of safetensors": {tensors, tensors[:len(tensors)-1], Saving}, "whole safetensors": {tensors, tensors, Calm},
	} {
		s := newScript(t)
		s.save("state", test.first, 600)
		s.save("state", test.second, 30)
		s.expect(about, test.phase, nil)
		s.expect(about+", at the end", test.phase, &End{})
	}
}

func TestLateEventsDoNotHideAnInterruptedRewrite(t *testing.T) {
	large := strings.Repeat("w", largeBytes)
	for about, test := range map[string]struct{ saved, left string }{
		"small and emptied": {whole, ""}, "large and emptied": {large, ""}, "large and half-written": {large, large[:largeBytes/2]},
	} {
		for _, isKilled := range []bool{false, true} {
			dir := t.TempDir()
			os.WriteFile(dir+"/state", []byte(test.saved), 0o644)
			w := Watch(Options{Roots: []string{dir}, Skips: func(string) bool { return false }, OnSave: func() {}, PrintedAt: time.Now}, nil)
			w.do(func() { // No event is read until all three writes are over.
				for _, content := range []string{test.saved, test.saved, test.left} {
					os.WriteFile(dir+"/state", []byte(content), 0o644)
				}
			})
			if !isKilled {
				w.Terminate()
			}
			if got := w.Estimate(&End{At: time.Now(), IsKilled: isKilled}).Phase; got != Saving {
				t.Errorf("%s, killed %t: got %s", about, isKilled, got)
			}
			w.Stop()
		}
	}
}

func TestASlowTruncationDuringAStopIsNoSave(t *testing.T) {
	s := newScript(t)
	s.save("state", strings.Repeat("w", largeBytes), 30)
	s.save("state", "", 1) // Measured while the next write was truncating it.
	s.terminate(s.now)
	s.wait(5)
	s.save("state", "", 0)
	s.expect("after the stop", Saving, &End{})
}

func TestAFileThatStaysSmallerIsTrustedAgain(t *testing.T) {
	s := newScript(t)
	s.save("model", strings.Repeat("w", largeBytes), 10)
	s.save("model", whole, 10)
	s.save("model", whole, 10)
	s.expect("after a second small save", Calm, nil)

	s = newScript(t)
	s.save("errors", "a warning", 1)
	for range 70 {
		s.save("errors", "", 1)
	}
	s.expect("after a minute of empty rewrites", Calm, nil)

	s = newScript(t)
	for _, size := range []int{900, 800, 800} {
		s.save("status", strings.Repeat("s", size), 0.1)
	}
	s.expect("after a kill, with a status that was once longer", Calm, &End{IsKilled: true})
}

func TestTheScriptsWordEndsASave(t *testing.T) {
	s := newScript(t)
	s.save("model", whole, 0.01)
	s.settledAt = s.now
	s.expect("while it runs", Calm, nil)
	s.expect("after a kill", Finished, &End{IsKilled: true})
}

func TestAnOverflowAsksForARescanAndLosesNoFolder(t *testing.T) {
	dir := t.TempDir()
	w := Watch(Options{Roots: []string{dir}, Skips: func(string) bool { return false }, OnSave: func() {}, PrintedAt: time.Now}, nil)
	defer w.Stop()
	w.Changes()
	var queued int
	limit, _ := os.ReadFile("/proc/sys/fs/inotify/max_queued_events")
	fmt.Sscan(string(limit), &queued)
	w.do(func() {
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
