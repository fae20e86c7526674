package main

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dekuper.io/agent/internal/sealed"
)

// node keeps the snapshots of one folder, as the daemon does.
type node struct {
	folder string
	root   string
	parts  map[string][]byte
}

func newNode(folder string) *node { return &node{folder: folder, parts: map[string][]byte{}} }

// take takes a snapshot, and keeps the last one if there is none.
func (n *node) take(p *pod) {
	p.t.Helper()
	answer := p.request("POST", "/snapshot", fields{"folder": n.folder, "maxBytes": 1 << 30, "have": slices.Collect(maps.Keys(n.parts))})
	parts := map[string][]byte{}
	for {
		var head [36]byte
		_, err := io.ReadFull(answer.Body, head[:])
		must(p.t, err)
		name, length := "0x"+hex.EncodeToString(head[:32]), binary.BigEndian.Uint32(head[32:])
		if length == 0 {
			if len(parts) > 0 {
				n.root, n.parts = name, parts
			}
			return
		}
		if parts[name] = n.parts[name]; parts[name] == nil {
			parts[name] = make([]byte, length)
			_, err = io.ReadFull(answer.Body, parts[name])
			must(p.t, err)
		}
		equal(p.t, "size of a part", int(length), len(parts[name]))
	}
}

// read returns a file of the last snapshot as the consumer gets it.
func (n *node) read(t *testing.T, name string) string {
	t.Helper()
	key, err := sealed.NewKey(bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)) // seed and salt
	must(t, err)
	store, err := sealed.NewStore(t.TempDir())
	must(t, err)
	for name, part := range n.parts {
		must(t, store.Put(name, bytes.NewReader(part)))
	}
	folder := t.TempDir()
	missing, err := sealed.Open(t.Context(), key, store, []string{n.root}, folder)
	must(t, err)
	equal(t, "missing parts", len(missing), 0)
	text, err := os.ReadFile(filepath.Join(folder, name))
	if err != nil {
		return "missing"
	}
	return string(text)
}

// restore prepares a pod for an attempt.
func (n *node) restore(p *pod, order fields, attempt int) {
	more := fields{"seed": seed, "salt": salt}
	maps.Copy(more, order)
	more["attempt"], more[n.folder] = attempt, []string{n.root}
	p.openFrom(n.parts, more)
}

// reach waits until the script has called `step NAME`, where it waits for proceed.
func (p *pod) reach(name string) {
	p.t.Helper()
	p.until("the script reaches "+name, func() bool {
		_, err := os.Stat(filepath.Join(string(p.root), "at-"+name))
		return err == nil
	})
}

func (p *pod) proceed(name string) {
	must(p.t, os.WriteFile(filepath.Join(string(p.root), "go-"+name), nil, 0o644))
}

const steps = `step() { : >at-$1; until [ -e go-$1 ]; do sleep 0.02; done; }
`

func TestFilesReturnToWhereTheyWereWritten(t *testing.T) {
	lost, next, third := startPod(t), startWorker(t), startWorker(t)
	inputs := map[string]string{"train.py": "code", "data/notes": "old"}
	lost.fill(inputs)
	lost.start(1, `mkdir -p input/out input/empty input/logs output/logs; echo step >input/out/ckpt; ln -s out/ckpt input/latest
		echo new >input/data/notes; echo work >input/model; echo output >output/model; echo 1 >output/logs/a`, nil)
	lost.end()
	saved := newNode("output")
	saved.take(lost)

	const look = `cat input/train.py input/latest input/data/notes input/model output/model; echo input/* output/*; ls -A input | wc -l`
	const want = "codestep\nnew\nwork\noutput\n" +
		"input/data input/empty input/latest input/logs input/model input/out input/train.py output/logs output/model\n7\n"
	for _, p := range []*pod{next, third} { // The third pod gets what the second one has not touched.
		saved.restore(p, p.fill(inputs), 2)
		p.start(2, look, nil)
		equal(t, "log", p.log(), want)
		saved.take(p)
	}
	equal(t, "delivered model", saved.read(t, "model"), "output\n")
	equal(t, "delivered input", saved.read(t, "train.py"), "missing")
}

func TestSetupRunsBeforeFilesReturnToTheWorkingFolder(t *testing.T) {
	lost, next := startPod(t), startWorker(t)
	lost.openKey()
	lost.start(1, "mkdir input/repo; echo trained >input/repo/weights", nil)
	lost.end()
	saved := newNode("output")
	saved.take(lost)

	saved.restore(next, nil, 2)
	must(t, os.Mkdir(next.root.Temporary(), 0o755))
	next.start(2, "", fields{
		"command": []string{next.root.Agent(), "-root", string(next.root), "setup", "/bin/sh", "-c", "cat input/repo/*"},
		"env":     fields{"DEKUPER_SETUP": steps + "mkdir input/repo; echo fresh | tee input/repo/code >input/repo/weights; step setup", agentVariable: "1"},
	})
	next.reach("setup")
	saved.take(next)
	equal(t, "copy during the setup", saved.read(t, "repo/weights"), "trained\n")
	next.proceed("setup")
	equal(t, "log", next.log(), "fresh\ntrained\n")
}

var firstSave = strings.Repeat("1\n", 500)

// save writes as torch.save does, into each folder that comes back. It runs its second argument in the middle.
const saving = steps + `put() { for fd in 3 4 5; do yes $1 | head -n $2 >&$fd; done; }
open() { eval "$1" 3>checkpoint/last.pt 4>output/best.pt 5>input/work.pt; }
save() { open "put $1 100; $2; put $1 400"; }
save 1 :; step saved
`

func TestAHalfWrittenFileNeverReplacesAWholeCopy(t *testing.T) {
	for name, test := range map[string]struct {
		script  string
		isTold  bool
		grace   int
		whole   string
		killAll bool
	}{
		"stopped":                 {script: "save 2 'step half'", isTold: true, grace: 120, whole: firstSave},
		"exits with 0 on TERM":    {script: "trap 'exit 0' TERM; save 2 'step half'", isTold: true, grace: 120, whole: firstSave},
		"flushes on TERM":         {script: "trap 'put 2 1; exit 0' TERM; save 2 'step half'", isTold: true, grace: 120, whole: firstSave},
		"killed after its grace":  {script: "trap '' TERM; save 2 'step half'", isTold: true, whole: firstSave},
		"kills itself":            {script: "save 2 'step half; kill -9 $$'", whole: firstSave},
		"dies with its container": {script: "save 2 'step half'", killAll: true, whole: firstSave},
		"finishes on TERM":        {script: "trap ': >go-half' TERM; save 2 'step half'", isTold: true, grace: 120, whole: strings.Repeat("2\n", 500)},
		"finishes a shorter one":  {script: "open 'put 2 1; step half'", whole: "2\n"},
	} {
		t.Run(name, func(t *testing.T) {
			p := startPod(t)
			p.openKey()
			checkpoint, output := newNode("checkpoint"), newNode("output")
			files := map[string]*node{"last.pt": checkpoint, "best.pt": output, "work.pt": output}
			expect := func(when, want string) {
				checkpoint.take(p)
				output.take(p)
				for file, saved := range files {
					equal(t, file+" "+when, saved.read(t, file), want)
				}
			}
			p.start(1, saving+test.script, fields{"graceSeconds": test.grace})
			p.reach("saved")
			expect("before the save", firstSave)
			p.proceed("saved")
			p.reach("half")
			expect("during the save", firstSave)
			switch {
			case test.isTold:
				p.stop()
			case test.killAll:
				p.run.Process.Kill()
			default:
				p.proceed("half")
			}
			p.end()
			expect("after the end", test.whole)
			for file := range files {
				equal(t, "the log names "+file, strings.Contains(p.log(), file+" was half-written"), test.whole == firstSave)
			}
		})
	}
}

func TestAShorterSaveOnTermIsKept(t *testing.T) {
	p := startPod(t)
	p.openKey()
	saved := newNode("checkpoint")
	p.start(1, "trap 'echo last >checkpoint/last.pt; exit 143' TERM\n"+saving, nil)
	p.reach("saved")
	saved.take(p)
	p.stop()
	p.end()
	saved.take(p)
	equal(t, "checkpoint", saved.read(t, "last.pt"), "last\n")
}

func TestARestoredFileIsAWholeCopyAndTheNextAttemptInThePodGetsIt(t *testing.T) {
	lost, next := startPod(t), startWorker(t)
	lost.openKey()
	lost.start(1, "echo whole >input/last.pt", nil)
	lost.end()
	saved := newNode("output")
	saved.take(lost)

	saved.restore(next, nil, 2)
	next.start(2, steps+"echo more >input/other; { echo half; step half; } >input/last.pt", nil)
	next.reach("half")
	next.stop()
	next.end()
	saved.take(next)
	equal(t, "copy", saved.read(t, "last.pt"), "whole\n")
	saved.restore(next, nil, 3)
	next.start(3, "cat input/last.pt input/other", nil)
	equal(t, "the next attempt's files", strings.HasSuffix(next.log(), "\nwhole\nmore\n"), true)
}

func TestAHalfWrittenFileDoesNotReplaceAnInput(t *testing.T) {
	p := startPod(t)
	p.fill(map[string]string{"last.pt": "whole", "history": "1\n"})
	p.start(1, steps+"exec 3>>input/history; echo 2 >&3; { echo half; step half; } >input/last.pt", nil)
	p.reach("half")
	equal(t, "files", p.delivered(), "history")
}

func TestFilesThatStayOpenComeBack(t *testing.T) {
	p := startPod(t)
	p.openKey()
	saved := newNode("output")
	p.start(1, steps+`echo 1 >output/metrics; echo older >output/train.log; exec 3>output/events; echo 1 >&3; step first
		exec 4>>output/metrics 5>output/train.log 6>output/new.pt; echo 2 >&3; echo 2 >&4; echo 2 >&5; echo 2 >&6; step second`, nil)
	p.reach("first")
	saved.take(p)
	p.proceed("first")
	p.reach("second")
	for range 2 { // While the command runs, and after it was stopped.
		saved.take(p)
		for name, want := range map[string]string{"metrics": "1\n2\n", "events": "1\n2\n", "train.log": "2\n", "new.pt": "2\n"} {
			equal(t, name, saved.read(t, name), want)
		}
		p.stop()
		p.end()
	}
}

func TestAFullDiskEndsTheCommandAndKeepsItsFiles(t *testing.T) {
	for _, folder := range []string{"tmp", "opt"} { // A volume, and the image's own file system.
		t.Run(folder, func(t *testing.T) {
			p := startPod(t)
			p.openKey()
			p.start(1, "trap 'echo saved >output/last; exit 0' TERM; mkdir "+folder+"; head -c 3000000 /dev/urandom >"+folder+"/cache; sleep 60 & wait",
				fields{"storageBytes": 2 << 20, "graceBytes": 1 << 20})
			equal(t, "reason", p.end().Reason, "disk-full")
			equal(t, "the log names the setting", strings.Contains(p.log(), "storage of 2 MiB, so the command is stopped. Raise `resources.storage`"), true)
			equal(t, "files", p.delivered(), "last")
			_, err := os.Stat(p.root.Temporary())
			equal(t, "/tmp is cleared", os.IsNotExist(err), true)
		})
	}
}

func TestACommandThatGoesOnFillingItsDiskIsKilledAndKeepsItsFiles(t *testing.T) {
	p := startPod(t)
	p.openKey()
	p.start(1, "trap '' TERM; echo kept >output/first; mkdir opt; while :; do head -c 500000 /dev/zero >>opt/fill; sleep 0.05; done",
		fields{"storageBytes": 2 << 20, "graceBytes": 1 << 20, "graceSeconds": 600})
	end := p.end()
	equal(t, "reason", end.Reason, "disk-full")
	equal(t, "exit code", *end.ExitCode, 137)
	equal(t, "the log says why", strings.Contains(p.log(), "has written more than 1 MiB since SIGTERM, so it is killed"), true)
	equal(t, "files", p.delivered(), "first")
}

func TestALauncherThatOutlivesItsDeadWorkerLosesNoSave(t *testing.T) {
	for _, end := range []string{"fails", "peer"} {
		t.Run(end, func(t *testing.T) {
			p := startPod(t)
			p.openKey()
			checkpoint, output := newNode("checkpoint"), newNode("output")
			// The dates say that the worker has died 10 seconds before the launcher ends.
			p.start(1, saving+`sh -c 'exec 3>checkpoint/last.pt 4>output/best.pt; printf "PK\3\4 and half" >&4; kill -9 $$'
				touch -d @$(($(date +%s) - 10)) checkpoint/last.pt output/best.pt; step dead; exit 1`, nil)
			p.reach("saved")
			checkpoint.take(p)
			output.take(p)
			p.proceed("saved")
			p.reach("dead")
			if end == "peer" {
				p.call("POST", "/stop", fields{"reason": "peer"})
			} else {
				p.proceed("dead")
			}
			p.end()
			checkpoint.take(p)
			output.take(p)
			equal(t, "checkpoint", checkpoint.read(t, "last.pt"), firstSave)
			equal(t, "output", output.read(t, "best.pt"), firstSave)
			output.restore(p, nil, 2)
			p.start(2, "wc -c <output/best.pt", nil)
			equal(t, "the next attempt's file", strings.HasSuffix(p.log(), "\n1000\n"), true)
		})
	}
}
