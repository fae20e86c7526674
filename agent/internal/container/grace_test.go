package container

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// endOf runs a script until its first line, ends it with an hour's grace, and returns what it has left in the file `saved`.
func endOf(t *testing.T, name, script string) string {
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
	end(command.Process.Pid, time.Hour)
	saved, _ := os.ReadFile(filepath.Join(dir, "saved"))
	return strings.TrimSpace(string(saved))
}

func TestALauncherHearsOfTheEndOnlyAfterItsWorkersHaveSaved(t *testing.T) {
	saved := endOf(t, "torchrun", `
		trap 'echo launcher >> saved; exit' TERM
		setsid bash -c 'trap "sleep 0.3; echo worker >> saved; exit" TERM; echo ready; while :; do sleep 0.01; done' &
		while :; do sleep 0.01; done`)
	if saved != "worker\nlauncher" {
		t.Errorf("got %q", saved)
	}
}

func TestASaveStallsOnlyWhenNothingHasBeenWrittenForTwoMinutes(t *testing.T) {
	long := time.Now().Add(-stalledAfter - time.Second)
	for name, one := range map[string]struct {
		now        counts
		hasStalled bool
	}{
		"nothing":           {counts{7, 7, true}, true},
		"a line of its log": {counts{7, 100, true}, true},
		"to a disk":         {counts{4096, 7, true}, false},
		"to the network":    {counts{7, 2 << 20, true}, false},
		"nobody can tell":   {counts{}, false},
	} {
		saving := progress{movedAt: long, last: counts{7, 7, true}, written: func() counts { return one.now }}
		if got := saving.hasStalled(); got != one.hasStalled {
			t.Errorf("%s: got %v", name, got)
		}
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
	if got := writtenBy([]process{{id: command.Process.Pid}}); !got.isKnown || got.sent < 2_000_000 {
		t.Errorf("got %+v", got)
	}
}
