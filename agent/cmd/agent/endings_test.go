package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"dekuper.io/agent/internal/task"
	"time"
)

func TestEndTellsTheExitCode(t *testing.T) {
	p := startPod(t)
	for attempt, wanted := range []struct {
		script string
		code   int
	}{
		{"exit 0", 0},
		{"exit 7", 7},
		{"kill -TERM $$", 143},
		{"kill -SEGV $$", 139},
	} {
		p.start(attempt+1, wanted.script, nil)
		state := p.end()
		equal(t, wanted.script, *state.ExitCode, wanted.code)
		equal(t, wanted.script, state.Reason, "exited")
	}
}

func TestEndIs127WhenTheProgramIsMissing(t *testing.T) {
	p := startPod(t)
	p.start(1, "", fields{"command": []string{"no-such-program"}})
	equal(t, "exit code", *p.end().ExitCode, 127)
	if log := p.log(); !strings.Contains(log, "no-such-program") {
		t.Errorf("the log does not name the program: %q", log)
	}
}

func TestStopWaitsForTheWholeProcessGroup(t *testing.T) {
	p := startPod(t)
	p.start(1, `(trap 'sleep 0.4; echo saved; exit' TERM; echo ready >output/ready; while :; do sleep 0.05; done) & wait`, nil)
	p.waitForFile("ready")
	p.stop()
	state := p.end()
	equal(t, "reason", state.Reason, "stopped")
	equal(t, "exit code", *state.ExitCode, 143)
	if log := p.log(); !strings.HasSuffix(log, "saved\n") {
		t.Errorf("the log lacks the last words: %q", log)
	}
}

func TestStopKillsAfterTheGracePeriodWhatIgnoresTerm(t *testing.T) {
	p := startPod(t)
	// The second shell has left the process group, as torchrun's workers do.
	p.start(1, `trap '' TERM; setsid sh -c 'while :; do echo >>output/beat; sleep 0.02; done' & while :; do sleep 0.05; done`,
		fields{"graceSeconds": 1})
	p.waitForFile("beat")
	p.stop()
	state := p.end()
	equal(t, "exit code", *state.ExitCode, 137)
	equal(t, "reason", state.Reason, "stopped")
	if took := state.EndedAt - state.StartedAt; took < 1000 {
		t.Errorf("KILL came after %d ms, before the grace period was over", took)
	}
	equal(t, "lives on", p.beats(), false)
	equal(t, "log", p.log(), "dekuper: killing the command: its grace of 1s is over\n")
}

func TestTimeLimitEndsTheCommand(t *testing.T) {
	p := startPod(t)
	p.start(1, "exec sleep 60", fields{"runSeconds": 1})
	equal(t, "reason", p.end().Reason, "time-limit")
}

func TestAnExtensionMovesTheTimeLimitWithinTheLease(t *testing.T) {
	p := startPod(t)
	p.start(1, "exec sleep 600", fields{"runSeconds": 500})
	p.call("POST", "/extend", fields{"extendedSeconds": 100, "mostSeconds": 3600})
	equal(t, "phase", p.waitFor(func(state task.State) bool { return state.ExtendedSeconds == 100 }).Phase, "running")
	p.call("POST", "/extend", fields{"extendedSeconds": 200, "mostSeconds": 1})
	equal(t, "reason", p.end().Reason, "time-limit")
	p.call("POST", "/extend", fields{"extendedSeconds": 300, "mostSeconds": 3600})
	equal(t, "extension after the end", p.end().ExtendedSeconds, 200)
}

func TestBackgroundProgramsLiveUntilThePodEnds(t *testing.T) {
	p := startPod(t)
	p.start(1, `(while :; do echo >>output/beat; sleep 0.02; done) >/dev/null 2>&1 & sleep 0.1`, nil)
	equal(t, "exit code", *p.end().ExitCode, 0)
	p.until("it writes after the command's end", p.beats)
	must(t, p.run.Process.Signal(syscall.SIGTERM))
	must(t, p.helper.Process.Signal(syscall.SIGTERM))
	p.run.Wait()
	must(t, p.helper.Wait())
	equal(t, "lives on after the pod", p.beats(), false)
}

func TestOrphansAreReaped(t *testing.T) {
	p := startPod(t)
	p.start(1, `for n in 1 2 3 4 5; do (sleep 0.05 &) ; done; sleep 0.3`, nil)
	p.end()
	p.until("no process is left", func() bool { return len(childrenOf(t, p.run.Process.Pid)) == 0 })
}

func TestLastWordsArriveWhenTheContainerIsKilled(t *testing.T) {
	p := startPod(t)
	p.start(1, `echo first; printf 'last words'; echo ready >output/ready; sleep 60`, nil)
	p.waitForFile("ready")
	must(t, p.run.Process.Kill())
	state := p.end()
	equal(t, "reason", state.Reason, "killed")
	equal(t, "exit code", *state.ExitCode, 137)
	equal(t, "log", p.log(), "first\nlast words")
}

func TestKubeletEndsCommandAndAgentsWithTerm(t *testing.T) {
	p := startPod(t)
	p.start(1, `trap 'echo asked >output/asked; exit' TERM; echo ready >output/ready; while :; do sleep 0.02; done`, nil)
	p.waitForFile("ready")
	must(t, p.run.Process.Signal(syscall.SIGTERM))
	must(t, p.helper.Process.Signal(syscall.SIGTERM))
	p.waitForFile("asked")
	p.run.Wait()
	equal(t, "exit code", p.run.ProcessState.ExitCode(), 143)
	must(t, p.helper.Wait())
}

// beats says whether a command still writes the file `beat`.
func (p *pod) beats() bool {
	before := p.waitForFile("beat")
	for range 10 {
		time.Sleep(20 * time.Millisecond)
		if p.waitForFile("beat") != before {
			return true
		}
	}
	return false
}

func childrenOf(t *testing.T, parent int) (found []string) {
	t.Helper()
	processes, err := filepath.Glob("/proc/[0-9]*/stat")
	must(t, err)
	for _, process := range processes {
		text, _ := os.ReadFile(process)
		_, rest, _ := strings.Cut(string(text), ") ")
		if words := strings.Fields(rest); len(words) > 1 && words[1] == strconv.Itoa(parent) {
			found = append(found, string(text))
		}
	}
	return found
}
