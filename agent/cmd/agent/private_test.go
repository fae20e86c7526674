package main

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"dekuper.io/agent/internal/sealed"
)

type treeIndex struct {
	Files, Links []struct{ Path string }
	Skipped      []struct{ Path, Reason string }
	Shadowed     *treeIndex
}

func (e *treeIndex) paths() string {
	if e == nil {
		return ""
	}
	var paths []string
	for _, entry := range slices.Concat(e.Files, e.Links) {
		paths = append(paths, strings.TrimPrefix(entry.Path, ".cache/.dekuper/"))
	}
	slices.Sort(paths)
	return strings.Join(paths, " ")
}

func (p *pod) outputIndex(options ...fields) (index *treeIndex) {
	root, chunks := p.snapshot(options...)
	secret, _ := hex.DecodeString(seed[2:])
	id, _ := hex.DecodeString(salt[2:])
	key, err := sealed.NewKey(secret, id)
	must(p.t, err)
	read := func(name string, into any) {
		plain, err := key.Open(chunks[name])
		must(p.t, err)
		must(p.t, json.Unmarshal(plain, into))
	}
	var top struct{ Index []string }
	read(root, &top)
	read(top.Index[0], &index)
	return index
}

func (p *pod) startAfterSetup(attempt int, setup, script string) {
	command := []string{p.root.Agent(), "-root", string(p.root), "setup", "sh", "-c", script}
	p.start(attempt, "", fields{"command": command, "env": fields{"DEKUPER_SETUP": setup}})
}

func TestHomeFilesAreSavedSeparatelyAndRestoredAfterSetup(t *testing.T) {
	first, next := startPod(t), startWorker(t)
	setup := "echo tool >~/installed; echo 0 >~/step; mkdir tmp/out"
	first.openKey()
	first.startAfterSetup(1, setup, `mkdir -p ~/.cache/chat ~/.cache/pip ~/env tmp/tagged
		echo weights >~/.cache/chat/model; ln -s ~/.cache/chat/model ~/latest; echo 1 >~/step; echo rows >tmp/out/rows
		for file in ~/.cache/pip/wheel ~/env/pyvenv.cfg tmp/tagged/CACHEDIR.TAG output/ordinary; do echo x >$file; done; : >tmp/lock`)
	first.end()
	index, private := first.outputIndex(), "home/.cache/chat/model home/latest home/step tmp/lock tmp/out/rows"
	equal(t, "ordinary files", index.paths(), "ordinary")
	equal(t, "private files", index.Shadowed.paths(), private)

	root, chunks := first.snapshot()
	next.openFrom(chunks, fields{"seed": seed, "salt": salt, "output": []string{root}})
	equal(t, "before the command", next.outputIndex().Shadowed.paths(), private)
	next.startAfterSetup(2, setup, "cat ~/latest ~/step tmp/out/rows; ls -A input")
	equal(t, "restored", next.log(), "weights\n1\nrows\n")
	must(t, next.run.Process.Kill())
	equal(t, "after the container's death", next.outputIndex().Shadowed.paths(), private)
}

func TestRollbackAlsoRestoresHomeFolder(t *testing.T) {
	p := startPod(t)
	p.openFrom(nil, fields{"seed": seed, "salt": salt, "output": []string{}})
	p.startAfterSetup(1, "echo a >~/profile", "echo 1 >~/step")
	p.end()
	root, chunks := p.snapshot()
	p.start(2, "echo 22 >~/step; mkdir ~/newer; echo x >~/newer/half; echo b >>~/profile", nil)
	p.end()
	p.openFrom(chunks, fields{"seed": seed, "salt": salt, "output": []string{root}})
	p.start(3, "cat ~/step; ls ~", nil)
	equal(t, "home", p.log(), "1\nprofile\nstep\n")
}

func TestPrivateFilesOnlyUseSpaceLeftByOutput(t *testing.T) {
	p := startPod(t)
	p.openKey()
	p.start(1, fmt.Sprintf("yes | head -c %d >input/model; yes | head -c 200 >tmp/scratch; echo x >tmp/note", snapshotBytes-100), nil)
	p.end()
	index := p.outputIndex()
	equal(t, "files", index.paths()+", "+index.Shadowed.paths(), "model, tmp/note")
	equal(t, "named", fmt.Sprint(index.Skipped), "[{"+p.root.Temporary()+"/scratch no-room}]")
}

func TestFilesFromOtherFoldersComeBackButCachesAndSystemFilesAreOnlyNamed(t *testing.T) {
	p := startPod(t)
	p.openKey()
	write := func(paths string) string {
		return "for file in " + paths + "; do mkdir -p $(dirname $file); yes | head -c 2097152 >$file; done"
	}
	command := write("var/tmp/scratch ~/.cache/pip/wheel input/.cache/pip/wheel opt/env/pyvenv.cfg") +
		"; mkdir -p results data/run input/.cache/run; echo x | tee data/run/a data/run/b results/small >input/.cache/run/model"
	p.startAfterSetup(1, write("opt/tool"), command)
	if log := p.log(); log != `dekuper: The command wrote "/var/tmp/scratch" (2.0 MiB), which does not come back. To keep it, save to /output.`+"\n" {
		t.Errorf("the log is %q", log)
	}
	index := p.outputIndex()
	equal(t, "files", index.Shadowed.paths(), "other/data/run/a other/data/run/b other/input/.cache/run/model other/results/small")
	equal(t, "named", fmt.Sprint(index.Skipped), "[{/var/tmp/scratch left-behind}]")
}

func TestAFileFromAnotherFolderThatDoesNotFitIsNamedUnlessItIsExcluded(t *testing.T) {
	p := startPod(t)
	p.openKey()
	p.start(1, fmt.Sprintf("mkdir results data; yes | head -c %d | tee results/model >data/rows; echo x >results/note", snapshotBytes+1),
		fields{"exclude": []string{"/data"}})
	p.end()
	index := p.outputIndex(fields{"isResult": true})
	equal(t, "files", index.Shadowed.paths(), "other/results/note")
	equal(t, "named", fmt.Sprint(index.Skipped), "[{/results/model no-room}]")
}

func TestStandInForAnEnvironmentIsNotSaved(t *testing.T) {
	p := startPod(t)
	p.openKey()
	p.startAfterSetup(1, `ln -s "$PWD/tmp/.dekuper-install/stand-in" input/env`, "echo x >input/model")
	p.end()
	index := p.outputIndex()
	equal(t, "saved", fmt.Sprint(index.paths(), index.Shadowed.paths(), index.Skipped), "model[]")
}

func TestResultIncludesSymlinkTargets(t *testing.T) {
	author, p := startPod(t), startWorker(t)
	author.openKey()
	author.start(1, fmt.Sprintf(`cd output; mkdir code; for file in config other unlinked code/a; do echo $file >$file; done
		ln -s config alias; yes | head -c %d >dataset`, snapshotBytes-100), nil)
	author.end()
	root, chunks := author.snapshot()
	p.openFrom(chunks, fields{"seed": seed, "salt": salt, "inputs": root})
	p.start(1, `cd input; mkdir run; ln -s $PWD/alias $PWD/code $PWD/dataset run; ln -s $PWD/other ../output/copy; yes | head -c 200 >model`, nil)
	p.end()
	index := p.outputIndex()
	equal(t, "delivered", index.paths(), "alias code/a config copy model run/alias run/code")
	equal(t, "only restored", index.Shadowed.paths(), "run/dataset")
	equal(t, "named", fmt.Sprint(index.Skipped), "[{run/dataset link-to-input}]")
}

func TestReusedPodSeesEditWithSameSizeAndMtime(t *testing.T) {
	p := startPod(t)
	for round := 1; round <= 2; round++ {
		author := startWorker(t)
		author.openKey()
		author.start(1, fmt.Sprintf("echo %d >output/a.py; touch -d @1000 output/a.py", round), nil)
		author.end()
		root, chunks := author.snapshot()
		p.openFrom(chunks, fields{"seed": seed, "salt": salt, "inputs": root, "round": round, "attempt": round})
		p.start(round, "cat input/a.py; ls input", fields{"round": round})
		equal(t, "files", p.log(), fmt.Sprintf("%d\na.py\n", round))
		must(t, os.Mkdir(p.root.Input()+"/__pycache__", 0o755))
	}
}
