package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// fill opens files as the inputs of a pod, as the daemon does.
func (p *pod) fill(files map[string]string) (order fields) {
	p.t.Helper()
	source := startWorker(p.t)
	source.openKey()
	for name, text := range files {
		path := filepath.Join(source.root.Output(), name)
		must(p.t, os.MkdirAll(filepath.Dir(path), 0o755))
		must(p.t, os.WriteFile(path, []byte(text), 0o644))
	}
	root, parts := source.snapshot()
	p.inputs = parts
	order = fields{"seed": seed, "salt": salt, "inputs": root, "attempt": 1}
	p.openFrom(parts, order)
	if _, text := p.call("POST", "/open", order); strings.TrimSpace(text) != `{"missing":[]}` {
		p.t.Fatal(text)
	}
	return order
}

// delivered returns the paths that come back.
func (p *pod) delivered() string {
	p.t.Helper()
	root, parts := p.snapshot()
	other := startWorker(p.t)
	other.openFrom(parts, fields{"seed": seed, "salt": salt, "inputs": root})
	var paths []string
	must(p.t, filepath.WalkDir(other.root.Input(), func(path string, entry os.DirEntry, err error) error {
		if name, _ := filepath.Rel(other.root.Input(), path); name != "." {
			paths = append(paths, name)
		}
		return err
	}))
	slices.Sort(paths)
	return strings.Join(paths, " ")
}

func TestWhatACommandWritesBesideItsInputsComesBack(t *testing.T) {
	p := startPod(t)
	order := p.fill(map[string]string{"gpt/train.py": "code", "gpt/data/raw": "text", "notes": "old"})
	p.start(1, `cd input/gpt; mkdir -p out __pycache__; echo 1 >out/ckpt; echo 1 >__pycache__/x; echo 1 >data/bin
		echo new >../notes; mv data/raw data/moved; echo 2 >../../output/notes`, nil)
	p.end()
	equal(t, "files", p.delivered(), "gpt gpt/data gpt/data/bin gpt/data/moved gpt/out gpt/out/ckpt notes")

	// The next attempt goes on with what the first one left.
	order["attempt"] = 2
	p.call("POST", "/open", order)
	p.start(2, "cat input/notes input/gpt/out/ckpt", nil)
	equal(t, "log", p.log(), "new\n1\n")
}

func TestACommandFindsAHomeANameAndAWorkspace(t *testing.T) {
	p := startPod(t)
	p.start(1, `touch "$HOME/x" && rm "$HOME/x"; echo "$USER ${PATH##*:}" | grep -c "$HOME/.local/bin"; echo 42 >workspace/answer; cat input/answer`, nil)
	equal(t, "log", p.log(), "1\n42\n")
}

func TestSetupRunsOnceBeforeTheCommand(t *testing.T) {
	p := startPod(t)
	start := func(attempt int, script string) {
		p.start(attempt, "", fields{
			"command": []string{p.root.Agent(), "-root", string(p.root), "setup", "/bin/sh", "-c", "echo trained"},
			"env":     fields{"DEKUPER_SETUP": script, agentVariable: "1"},
		})
	}
	start(1, "echo installing\nfalse\necho never")
	equal(t, "exit code", *p.end().ExitCode, 1)
	equal(t, "log", p.log(), "installing\ndekuper: setup failed, so the command did not start: exit status 1\n")
	start(2, "echo again")
	p.end()
	start(3, "echo never")
	p.end()
	equal(t, "log's end", strings.SplitAfterN(p.log(), "\n", 3)[2], "again\ntrained\ntrained\n")
}
