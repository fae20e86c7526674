package main

import (
	"os"
	"path/filepath"
	"testing"

	"dekuper.io/agent/internal/task"
)

func TestStateTellsSetupFromCommand(t *testing.T) {
	p := startPod(t)
	p.startAfterSetup(1, "until [ -e installed ]; do sleep 0.05; done", "sleep 600")
	p.waitFor(func(state task.State) bool { return state.IsInSetup })
	must(t, os.WriteFile(filepath.Join(string(p.root), "installed"), nil, 0o644))
	equal(t, "phase", p.waitFor(func(state task.State) bool { return !state.IsInSetup }).Phase, task.Running)
}

func TestSetupExportsApplyToEveryAttempt(t *testing.T) {
	const exporting = `mkdir "it's"; printf '#!/bin/sh\necho "$A|${GONE-gone}|$ROUND|${PWD##*/}"' >"it's/show"; chmod +x "it's/show"
export A="two
lines=1" PATH="$PWD/it's:$PATH"; unset GONE; cd "it's"`
	for name, script := range map[string]string{
		"in sh":        exporting,
		"with an exit": exporting + "; exit 0",
		"in bash":      `exec bash -e -c "${DEKUPER_SETUP_HOOK-}$SCRIPT"`,
	} {
		t.Run(name, func(t *testing.T) {
			p := startPod(t)
			for attempt, round := range []string{"1", "2"} {
				p.start(attempt+1, "", fields{
					"command": []string{p.root.Agent(), "-root", string(p.root), "setup", "show"},
					"env":     fields{"DEKUPER_SETUP": script, "SCRIPT": exporting, "GONE": "here", "ROUND": round, agentVariable: "1"},
				})
				p.end()
			}
			folder := filepath.Base(string(p.root))
			equal(t, "log", p.log(), "two\nlines=1|gone|1|"+folder+"\ntwo\nlines=1|gone|2|"+folder+"\n")
		})
	}
}
