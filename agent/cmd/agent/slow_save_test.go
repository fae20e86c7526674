package main

import (
	"os"
	"strings"
	"testing"

	"dekuper.io/agent/internal/task"
)

// writeModel writes a quarter of a MiB every tenth of a second, until the file `enough` exists.
const writeModel = `until [ -e output/enough ]; do head -c 262144 /dev/zero >>checkpoint/model; sleep 0.1; done`

const saveNotice = "waiting for the command's save"

func (p *pod) stopSlowSaver(saveSeconds int) {
	p.start(1, `trap '`+writeModel+`; echo saved; exit 0' TERM; echo ! >output/ready; while :; do sleep 0.1; done`,
		fields{"graceSeconds": 3, "saveSeconds": saveSeconds})
	p.waitForFile("ready")
	p.stop()
	p.until("the grace period is over", func() bool {
		_, log := p.call("GET", "/log", nil)
		return strings.Contains(log, saveNotice)
	})
}

func TestASaveThatIsStillBeingWrittenOutlastsTheGracePeriod(t *testing.T) {
	p := startPod(t)
	p.stopSlowSaver(600)
	must(t, os.WriteFile(p.root.Output()+"/enough", nil, 0o644))
	equal(t, "exit code", *p.end().ExitCode, 0)
	equal(t, p.log(), strings.HasSuffix(p.log(), "saved\n"), true)
}

func TestAnUrgentStopOrTheLimitEndsASave(t *testing.T) {
	for name, saveSeconds := range map[string]int{"urgent": 600, "limit": 6} {
		t.Run(name, func(t *testing.T) {
			p := startPod(t)
			p.stopSlowSaver(saveSeconds)
			if name == "urgent" {
				p.call("POST", "/stop", fields{"reason": "stopped", "isUrgent": true})
			}
			equal(t, "exit code", *p.end().ExitCode, 137)
			equal(t, p.log(), strings.Contains(p.log(), "killing the command while it is still writing"), true)
			equal(t, "incidents", p.incidents(), `[{"kind":"save-killed","count":1}]`)
		})
	}
}

func TestAStalledSaveIsKilledAndNamedWhateverRunsBesideIt(t *testing.T) {
	p := startPod(t)
	p.openKey()
	p.start(1, `trap 'head -c 2000000 /dev/zero >checkpoint/model; sleep 600' TERM; echo ! >output/ready; while :; do sleep 0.1; done`,
		fields{"graceSeconds": 3, "saveSeconds": 600})
	session := p.agent("rsh", p.address, "while :; do echo busy; echo ! >output/busy; sleep 0.1; done")
	must(t, session.Start())
	defer session.Wait()
	defer session.Process.Kill()
	p.waitForFile("ready")
	p.waitForFile("busy")
	p.stop()
	equal(t, "incidents", p.incidents(), `[{"kind":"save-killed","count":1}]`)
}

func TestAScriptThatOnlyLogsOnGetsNoMoreThanItsGrace(t *testing.T) {
	p := startPod(t)
	p.start(1, `trap '' TERM; while :; do echo step | tee -a output/log; sleep 0.05; done`, fields{"graceSeconds": 1, "saveSeconds": 600})
	p.waitForFile("log")
	p.stop()
	equal(t, "exit code", *p.end().ExitCode, 137)
	equal(t, "notice", strings.Contains(p.log(), saveNotice), false)
	equal(t, "incidents", p.incidents(), "null")
}

func TestABackgroundProcessIsAwaitedWhileItWrites(t *testing.T) {
	p := startPod(t)
	p.start(1, `(for n in $(seq 80); do head -c 262144 /dev/zero >>output/model; sleep 0.1; done; echo copied) &`, fields{"saveSeconds": 600})
	equal(t, "incidents", p.incidents(), "null")
	equal(t, "log", p.log(), "copied\n")

	p.start(2, "("+writeModel+") &", fields{"saveSeconds": 1})
	state := p.waitFor(func(state task.State) bool { return state.Attempt == 2 && state.Phase == "ended" })
	equal(t, "at the limit", state.Incidents[0].IsWriting, true)
}
