package main

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"dekuper.io/agent/internal/activity"
	"dekuper.io/agent/internal/task"
)

func (p *pod) freeze(action string) activity.Phase {
	p.t.Helper()
	var moment struct{ Activity activity.Estimate }
	must(p.t, json.NewDecoder(p.request("POST", "/freeze", fields{"action": action}).Body).Decode(&moment))
	return moment.Activity.Phase
}

// saveScript defines the shell function `save TEXT COMMAND`, and calls it once. Like torch.save, the function
// overwrites files in place, one in each saved folder. It runs COMMAND while the files are partly written.
const saveScript = stepShellFunction + `put() { for fd in 3 4 5; do yes $1 | head -n $2 >&$fd; done; }
open() { eval "$1" 3>checkpoint/last.pt 4>output/best.pt 5>input/work.pt; }
save() { open "put $1 100; $2; put $1 400"; }
save 1 :; step saved
`

func TestExitDuringSaveIsReportedAndChangesNoFile(t *testing.T) {
	for name, test := range map[string]struct {
		script, end string
		grace       int
		phase       activity.Phase
		lines       int
	}{
		"stopped":                 {"save 2 'step half'", "stop", 120, activity.Saving, 100},
		"exits with 0 on TERM":    {"trap 'exit 0' TERM; save 2 'step half'", "stop", 120, activity.Saving, 100},
		"flushes on TERM":         {"trap 'put 2 1; exit 0' TERM; save 2 'step half'", "stop", 120, activity.Saving, 101},
		"killed after its grace":  {"trap '' TERM; save 2 'step half'", "stop", 0, activity.Saving, 100},
		"kills itself":            {"save 2 'step half; kill -9 $$'", "proceed", 0, activity.Saving, 100},
		"dies with its container": {"save 2 'step half'", "kill", 0, activity.Saving, 100},
		"finishes on TERM":        {"trap ': >go-half' TERM; save 2 'step half'", "stop", 120, activity.Finished, 500},
		"finishes a shorter one":  {"open 'put 2 1; step half'", "proceed", 0, activity.Finished, 1},
	} {
		t.Run(name, func(t *testing.T) {
			p := startPod(t)
			p.openKey()
			p.start(1, saveScript+test.script, fields{"graceSeconds": test.grace})
			p.awaitStep("saved")
			p.freeze("look")
			p.resumeFromStep("saved")
			p.awaitStep("half")
			equal(t, "during the save", p.freeze("look"), activity.Saving)
			switch test.end {
			case "stop":
				p.stop()
			case "kill":
				p.run.Process.Kill()
			case "proceed":
				p.resumeFromStep("half")
			}
			p.end()
			equal(t, "after the end", p.freeze("look"), test.phase)
			for file, saved := range map[string]*fakeNode{"last.pt": newFakeNode("checkpoint"), "best.pt": newFakeNode("output"), "work.pt": newFakeNode("output")} {
				saved.takeSnapshot(p)
				equal(t, file, saved.readFile(t, file), strings.Repeat("2\n", test.lines))
			}
		})
	}
}

func TestSmallerSaveOnSigtermIsFinishedDespiteOpenLog(t *testing.T) {
	p := startPod(t)
	// A write right after the signal could be that of a dying process, between two files of a save.
	p.start(1, "exec 6>output/any; echo begun >&6; trap 'sleep 0.5; echo last >checkpoint/last.pt; exit 143' TERM\n"+saveScript, nil)
	p.awaitStep("saved")
	p.stop()
	p.end()
	equal(t, "phase", p.freeze("look"), activity.Finished)
}

func TestARestartInTheSamePodFindsTheSnapshotAndWhatTheSetupMade(t *testing.T) {
	p := startPod(t)
	order := p.fill(map[string]string{"notes": "input\n"})
	order["output"] = []string{}
	p.call("POST", "/open", order)
	saved := newFakeNode("output")
	p.start(1, "", fields{
		"command": []string{p.root.Agent(), "-root", string(p.root), "setup", "/bin/sh", "-c", `echo half | tee input/model >input/notes
			rm output/row-1; mkdir -p output/new/deep input/.venv; echo 2 | tee output/new/deep/row-2 >input/.venv/tool`},
		"env": fields{"DEKUPER_SETUP": stepShellFunction + "echo whole >input/model; echo 1 >output/row-1; step setup; echo code >input/cloned", agentVariable: "1"},
	})
	p.awaitStep("setup")
	equal(t, "phase", p.freeze("look"), "starting")
	saved.takeSnapshot(p)
	p.resumeFromStep("setup")
	p.end()
	maps.Copy(saved.chunks, p.inputs)
	saved.restore(p, order, 2)
	p.start(2, "cat input/model input/notes input/cloned input/.venv/tool; echo output/*", nil)
	equal(t, "files", p.log(), "whole\ninput\ncode\n2\noutput/row-1\n")
}

func TestCommitReturnsOnceFilesAreFrozen(t *testing.T) {
	p := startPod(t)
	p.openKey()
	p.start(1, stepShellFunction+"echo 1 >checkpoint/model; dekuper-commit && echo 2 >checkpoint/model; step next", nil)
	p.waitFor(func(state task.State) bool { return state.IsCommitting })
	p.freeze("hold")
	p.freeze("confirm")
	p.awaitStep("next")
	equal(t, "waiting", p.waitFor(func(task.State) bool { return true }).IsCommitting, false)
	saved := newFakeNode("checkpoint")
	for _, wanted := range []string{"1\n", "2\n"} {
		saved.isFrozen = wanted == "1\n"
		saved.takeSnapshot(p)
		equal(t, "model", saved.readFile(t, "model"), wanted)
	}
}

func TestCommitAfterSigtermDoesNotBlock(t *testing.T) {
	p := startPod(t)
	p.start(1, stepShellFunction+"trap 'echo 1 >checkpoint/model; dekuper-commit; exit $?' TERM; step ready", nil)
	p.awaitStep("ready")
	p.stop()
	equal(t, "exit code", *p.end().ExitCode, 0)
	equal(t, "phase", p.freeze("look"), activity.Finished)
}
