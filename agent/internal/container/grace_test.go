package container

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// runAndTerminate starts a script, waits for its first line of output, and terminates it with a grace period
// of an hour. It returns what the script wrote to the file `saved`.
func runAndTerminate(t *testing.T, name, script string) string {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	command := exec.Command("bash", "./"+name)
	command.Dir, command.SysProcAttr = dir, &syscall.SysProcAttr{Setpgid: true}
	out, _ := command.StdoutPipe()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(-command.Process.Pid, syscall.SIGKILL)
	_, _ = bufio.NewReader(out).ReadString('\n')
	go command.Wait()
	newEnding(command.Process.Pid, Order{IsTask: true, GraceSeconds: 3600}, io.Discard, &pauses{}).end()
	saved, _ := os.ReadFile(filepath.Join(dir, "saved"))
	return strings.TrimSpace(string(saved))
}

func TestLauncherGetsSigtermOnlyAfterItsWorkersHaveSaved(t *testing.T) {
	saved := runAndTerminate(t, "torchrun", `
		trap 'echo launcher >> saved; exit' TERM
		setsid bash -c 'trap "sleep 0.3; echo worker >> saved; exit" TERM; echo ready; while :; do sleep 0.01; done' &
		while :; do sleep 0.01; done`)
	if saved != "worker\nlauncher" {
		t.Errorf("got %q", saved)
	}
}

func TestASaveStallsOnlyWhenNothingHasBeenWrittenForTwoMinutes(t *testing.T) {
	longAgo := time.Now().Add(-saveStallTimeout - time.Second)
	for name, test := range map[string]struct {
		now        writeCounters
		hasStalled bool
	}{
		"nothing":           {writeCounters{7, 7, true}, true},
		"a line of its log": {writeCounters{7, 100, true}, true},
		"to a disk":         {writeCounters{4096, 7, true}, false},
		"to the network":    {writeCounters{7, 2 << 20, true}, false},
		"nobody can tell":   {writeCounters{}, false},
	} {
		saving := stallDetector{progressedAt: longAgo, lastCounters: writeCounters{7, 7, true}, readCounters: func() writeCounters { return test.now }}
		if got := saving.hasStalled(); got != test.hasStalled {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestTheLogNamesAStalledSaveAsTheCauseOfAKill(t *testing.T) {
	var log strings.Builder
	e := newEnding(syscall.Getpgrp(), Order{IsTask: true, GraceSeconds: 3600}, &log, &pauses{})
	now := time.Now()
	e.startedAt, e.saving.checkedAt, e.saving.progressedAt = now, now.Add(time.Hour), now.Add(-saveStallTimeout-time.Second)
	e.announceKill()
	if got := log.String(); got != "dekuper: killing the command: it has saved nothing for 2m\n" {
		t.Errorf("got %q", got)
	}
}

func TestWhatAnotherProcessWritesIsCounted(t *testing.T) {
	command := exec.Command("bash", "-c", `printf '%2000000s' > /dev/null; echo; read`)
	in, _ := command.StdinPipe()
	out, _ := command.StdoutPipe()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	defer command.Wait()
	defer in.Close()
	_, _ = bufio.NewReader(out).ReadString('\n')
	if got := sumWriteCounters([]process{{pid: command.Process.Pid}}); !got.IsKnown || got.TotalBytes < 2_000_000 {
		t.Errorf("got %+v", got)
	}
}
