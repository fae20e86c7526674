package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"dekuper.io/agent/internal/task"
)

func (p *pod) incidents() string {
	text, err := json.Marshal(p.end().Incidents)
	must(p.t, err)
	return string(text)
}

func TestProcessesThatOutliveTheCommandAreNamedWithoutSecrets(t *testing.T) {
	p := startPod(t)
	p.start(1, `touch $KEY; nohup sleep 600 & setsid sleep 601 & (sleep 602 &); tail -f $KEY & printf begun`,
		fields{"env": fields{"KEY": "hunter2-hunter2"}, "secrets": []string{"KEY"}})
	for _, wanted := range []string{`"count":3,"command":"sleep"`, `"count":1,"command":"tail ***"`} {
		equal(t, wanted+" in "+p.incidents(), strings.Contains(p.incidents(), wanted), true)
	}
	equal(t, p.log(), strings.HasPrefix(p.log(), "begun\ndekuper: The command has ended"), true)
	p.start(2, "true", nil)
	equal(t, "the next attempt", p.incidents(), "null")
}

func TestHelpersThatExitAndOpenSessionsAreNoIncident(t *testing.T) {
	p := startPod(t)
	p.openKey()
	p.start(1, `(while kill -0 $$ 2>/dev/null; do sleep 0.3; done) & until [ -e session ]; do sleep 0.05; done`, nil)
	session := p.agent("rsh", p.address, "touch session; sleep 600; true")
	must(t, session.Start())
	defer session.Wait()
	defer session.Process.Kill()
	equal(t, "incidents", p.incidents(), "null")
}

func TestALeftoverThatFinishesWhileOtherWorkersRunIsForgotten(t *testing.T) {
	p := startPod(t)
	p.start(1, `until [ -e output/go ]; do sleep 0.05; done & exit 1`, fields{"workers": []string{p.address, p.address}})
	equal(t, "kind", p.end().Incidents[1].Kind, "left-running")
	must(t, os.WriteFile(p.root.Output()+"/go", nil, 0o644))
	p.waitFor(func(state task.State) bool { return len(state.Incidents) == 1 })
}

func TestLinesThatCouldNotRunAreNamedAfterASuccessButNotThoseOfTheSetup(t *testing.T) {
	p := startPod(t)
	p.start(1, "", fields{
		"command": []string{p.root.Agent(), "-root", string(p.root), "setup", "sh", "-c", "absent; hidden >output/log 2>&1; true"},
		"env":     fields{"DEKUPER_SETUP": "probed || true"},
	})
	equal(t, "incidents", p.incidents(), `[{"kind":"not-run","count":1,"reason":"not-found","program":"absent"},`+
		`{"kind":"not-run","count":1,"reason":"not-found","program":"hidden"}]`)
}

func TestAFailureNamesItsStageButAStopIsNoFailure(t *testing.T) {
	p := startPod(t)
	afterSetup := func(setup, script string) fields {
		return fields{
			"command": []string{p.root.Agent(), "-root", string(p.root), "setup", "sh", "-c", script},
			"env":     fields{"DEKUPER_SETUP": setup},
		}
	}
	p.start(1, "", afterSetup("exit 3", "true"))
	equal(t, "a failed setup", p.incidents(), `[{"kind":"failure","count":1,"stage":"setup"}]`)
	p.start(2, "", afterSetup("true", "exit 3"))
	equal(t, "a failed command", p.incidents(), `[{"kind":"failure","count":1,"stage":"command"}]`)
	p.start(3, "exec sleep 600", nil)
	p.stop()
	equal(t, "a stop", p.incidents(), "null")
}

func TestAStrictSetupAndCommandFailBeforeAPipeButNotAfterHead(t *testing.T) {
	p := startPod(t)
	start := func(attempt int, setup, script string) {
		p.start(attempt, "", fields{
			"command":  []string{p.root.Agent(), "-root", string(p.root), "setup", "sh", "-c", script},
			"env":      fields{"DEKUPER_SETUP": setup},
			"isStrict": true,
		})
	}
	start(1, "sh -c 'exit 3' | cat", "true")
	equal(t, "a failed setup", *p.end().ExitCode, 3)
	start(2, "(trap '' PIPE; yes) | head -1 && export CODE=4", `sh -c "exit $CODE" | tee log; true`)
	equal(t, "a failed command", *p.end().ExitCode, 4)
}
