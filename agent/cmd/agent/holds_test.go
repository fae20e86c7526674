package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	"dekuper.io/agent/internal/task"
)

type holdReport struct {
	Hold     string
	PausedMs int64
	Commit   *holdReport
}

func (p *pod) askToFreeze(request fields) (report holdReport) {
	p.t.Helper()
	must(p.t, json.NewDecoder(p.request("POST", "/freeze", request).Body).Decode(&report))
	return report
}

// answerCommit waits for the script's next commit, and confirms it as the daemon does.
func (p *pod) answerCommit(request fields) holdReport {
	p.t.Helper()
	p.waitFor(func(state task.State) bool { return state.IsCommitting })
	request["action"] = "hold"
	report := p.askToFreeze(request)
	request["action"] = "confirm"
	p.askToFreeze(request)
	return report
}

func (n *fakeNode) copyHold(p *pod, hold string, more fields) *fakeNode {
	p.t.Helper()
	n.isFrozen, n.options = true, fields{"hold": hold}
	maps.Copy(n.options, more)
	n.takeSnapshot(p)
	return n
}

func startCommitting(t *testing.T, script string) *pod {
	p := startPod(t)
	p.openKey()
	p.start(1, stepShellFunction+script, nil)
	return p
}

func TestWaitingCommitsCoalesceAndOutliveTheCommand(t *testing.T) {
	p := startCommitting(t, "for n in 1 2 3 4; do yes $n | head -c 2000000 >checkpoint/model; [ $n = 4 ] || dekuper-commit; done")
	p.answerCommit(fields{"hold": "1"})
	p.answerCommit(fields{"hold": "2", "keep": "1"})
	p.answerCommit(fields{"hold": "3", "keep": "1"})
	p.end()
	equal(t, "newest commit", p.askToFreeze(fields{"action": "look"}).Commit.Hold, "3")
	equal(t, "superseded commit", newFakeNode("checkpoint").copyHold(p, "2", nil).root, "")
	for _, hold := range []string{"1", "3", "3"} {
		model := newFakeNode("checkpoint").copyHold(p, hold, nil).readFile(t, "model")
		equal(t, "lines of commit "+hold, strings.Count(model, hold), 1_000_000)
	}
	p.call("POST", "/thaw", fields{"hold": "3"})
	equal(t, "commit after its copy", p.askToFreeze(fields{"action": "look"}).Commit, nil)
}

func TestACommitThatCannotBeKeptFailsWithTheCause(t *testing.T) {
	p := startCommitting(t, "echo 1 >checkpoint/model; dekuper-commit")
	p.answerCommit(fields{"hold": "1", "problem": "it is too large"})
	equal(t, "exit code", *p.end().ExitCode, 1)
	equal(t, "cause in the log", strings.Contains(p.log(), "the commit cannot be kept: it is too large"), true)
	equal(t, "commit", p.askToFreeze(fields{"action": "look"}).Commit, nil)
}

func TestACommitAfterSigtermSurvivesALaterHalfSave(t *testing.T) {
	p := startCommitting(t, "trap 'echo whole >checkpoint/model; dekuper-commit; echo ha >checkpoint/model; exit 1' TERM; step ready")
	p.awaitStep("ready")
	p.stop()
	p.end()
	hold := p.askToFreeze(fields{"action": "look"}).Commit.Hold
	equal(t, "model", newFakeNode("checkpoint").copyHold(p, hold, nil).readFile(t, "model"), "whole\n")
}

func TestNonBlockingOpensOfHeldFilesSucceed(t *testing.T) {
	p := startCommitting(t, `set -e; cd checkpoint; for name in a b c; do yes | head -c 2000000 >$name; done; ln -s c link
		dekuper-commit; truncate -s 1 a; truncate -s 2 $PWD/b; echo | dd of=link oflag=nonblock,append conv=notrunc status=none
		stat -c %s a b c; echo out | dd of=/dev/stdout oflag=nonblock status=none; truncate -s 0 no/file 2>&- || echo refused`)
	p.answerCommit(fields{"hold": "1"})
	equal(t, "log", p.log(), "1\n2\n2000001\nout\nrefused\n")
	saved := newFakeNode("checkpoint").copyHold(p, "1", nil)
	for _, name := range []string{"a", "b", "c"} {
		equal(t, "size of "+name, len(saved.readFile(t, name)), 2_000_000)
	}
}

func TestAnOpenFileAtRestIsCopiedWithoutAPause(t *testing.T) {
	p := startCommitting(t, "yes | head -c 2000000 >checkpoint/db; exec 3<>checkpoint/db; dekuper-commit; echo no >&3")
	equal(t, "pause", p.answerCommit(fields{"hold": "1"}).PausedMs, 0)
	p.end()
	equal(t, "start", newFakeNode("checkpoint").copyHold(p, "1", nil).readFile(t, "db")[:3], "y\ny")
}

func TestScratchDataIsOmittedInWholeFoldersAndNamed(t *testing.T) {
	for name, test := range map[string]struct {
		save           string
		limit          fields
		warning, found string
	}{
		"no time":                   {"checkpoint", fields{"scratchBytes": 1000}, "lacks %q: there was no time left to copy it", "tmp/data/*"},
		"no room":                   {"checkpoint", fields{"maxBytes": 1000}, "lacks %q: it does not fit into `output.maxSize`", "tmp/data/*"},
		"it may hold the only save": {"output", fields{"scratchBytes": 1000}, "has an earlier version of %q: the newest could not be copied", "tmp/data/old"},
	} {
		t.Run(name, func(t *testing.T) {
			p := startCommitting(t, `mkdir tmp/data ~/run; echo 1 | tee tmp/data/old ~/run/step >`+test.save+`/step; dekuper-commit
				echo 2 | tee tmp/data/small >~/run/step; yes | head -c 2000000 >tmp/data/large; dekuper-commit`)
			p.answerCommit(fields{"hold": "1"})
			saved := newFakeNode("output").copyHold(p, "1", nil)
			p.answerCommit(fields{"hold": "2"})
			saved.copyHold(p, "2", test.limit)
			next := startWorker(t)
			saved.restore(next, nil, 2)
			next.start(2, "cat ~/run/step; echo tmp/data/*", nil)
			warning := fmt.Sprintf(test.warning, p.root.Temporary()+"/data")
			equal(t, "log", next.log(), "dekuper: The snapshot "+warning+".\n2\n"+test.found+"\n")

			last := startWorker(t)
			saved.copyHold(p, "2", nil).restore(last, nil, 2)
			last.start(2, "ls tmp/data", nil)
			equal(t, "after the complete pass", last.log(), "large\nold\nsmall\n")
		})
	}
}

func TestARestartNamesTheFilesThatStayDeleted(t *testing.T) {
	first, next := startPod(t), startWorker(t)
	first.openKey()
	first.startAfterSetup(1, "echo x >input/data.tar", "mv input/data.tar input/done")
	first.end()
	saved := newFakeNode("output")
	saved.takeSnapshot(first)
	saved.restore(next, nil, 2)
	next.startAfterSetup(2, "echo x >input/data.tar", "ls input")
	equal(t, "log", next.log(), "dekuper: The snapshot lacks \"data.tar\": the command had deleted or moved it.\ndone\n")
}
