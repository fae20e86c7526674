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

// fakeNode stores the snapshots of one folder, as the daemon does.
type fakeNode struct {
	folder   string
	isFrozen bool
	// options holds further fields of the request.
	options fields
	root    string
	chunks  map[string][]byte
}

func newFakeNode(folder string) *fakeNode {
	return &fakeNode{folder: folder, chunks: map[string][]byte{}}
}

// takeSnapshot requests a snapshot from the pod. If the pod has nothing to save, the previous snapshot is
// kept.
func (n *fakeNode) takeSnapshot(p *pod) {
	p.t.Helper()
	request := fields{"folder": n.folder, "isFrozen": n.isFrozen, "maxBytes": 1 << 30, "have": slices.Collect(maps.Keys(n.chunks))}
	maps.Copy(request, n.options)
	response := p.request("POST", "/snapshot", request)
	chunks := map[string][]byte{}
	for {
		var head [36]byte
		_, err := io.ReadFull(response.Body, head[:])
		must(p.t, err)
		name, length := "0x"+hex.EncodeToString(head[:32]), binary.BigEndian.Uint32(head[32:])
		if length == 0 {
			if len(chunks) > 0 {
				n.root, n.chunks = name, chunks
			}
			return
		}
		chunks[name] = n.chunks[name]
		if chunks[name] == nil {
			chunks[name] = make([]byte, length)
			_, err = io.ReadFull(response.Body, chunks[name])
			must(p.t, err)
		}
		equal(p.t, "size of a part", int(length), len(chunks[name]))
	}
}

// readFile returns the decrypted content of a file in the last snapshot.
func (n *fakeNode) readFile(t *testing.T, name string) string {
	t.Helper()
	// These bytes equal the seed and salt that the tests give to their pods.
	key, err := sealed.NewKey(bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32))
	must(t, err)
	store, err := sealed.NewStore(t.TempDir())
	must(t, err)
	for name, chunk := range n.chunks {
		must(t, store.Put(name, bytes.NewReader(chunk)))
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

// restore unpacks the latest snapshot into a pod, in preparation for the given attempt.
func (n *fakeNode) restore(p *pod, order fields, attempt int) {
	more := fields{"seed": seed, "salt": salt}
	maps.Copy(more, order)
	more["attempt"], more[n.folder] = attempt, []string{n.root}
	p.openFrom(n.chunks, more)
}

// awaitStep waits until the script calls `step NAME`. The script then blocks until resumeFromStep is called.
func (p *pod) awaitStep(name string) {
	p.t.Helper()
	p.until("the script reaches "+name, func() bool {
		_, err := os.Stat(filepath.Join(string(p.root), "at-"+name))
		return err == nil
	})
}

func (p *pod) resumeFromStep(name string) {
	must(p.t, os.WriteFile(filepath.Join(string(p.root), "go-"+name), nil, 0o644))
}

const stepShellFunction = `step() { : >at-$1; until [ -e go-$1 ]; do sleep 0.02; done; }
`

func TestFilesReturnToWhereTheyWereWritten(t *testing.T) {
	lost, next, third := startPod(t), startWorker(t), startWorker(t)
	inputs := map[string]string{"train.py": "code", "data/notes": "old"}
	lost.fill(inputs)
	lost.start(1, `mkdir -p input/out input/empty input/logs output/logs; echo step >input/out/ckpt; ln -s out/ckpt input/latest
		echo new >input/data/notes; echo work >input/model; echo output >output/model; echo 1 >output/logs/a`, nil)
	lost.end()
	saved := newFakeNode("output")
	saved.takeSnapshot(lost)

	const inspectScript = `cat input/train.py input/latest input/data/notes input/model output/model; echo input/* output/*; ls -A input | wc -l`
	const want = "codestep\nnew\nwork\noutput\n" +
		"input/data input/empty input/latest input/logs input/model input/out input/train.py output/logs output/model\n7\n"
		// The third pod checks that restored files are saved again even though the second pod never changed
		// them.
	for _, p := range []*pod{next, third} {
		saved.restore(p, p.fill(inputs), 2)
		p.start(2, inspectScript, nil)
		equal(t, "log", p.log(), want)
		saved.takeSnapshot(p)
	}
	equal(t, "delivered model", saved.readFile(t, "model"), "output\n")
	equal(t, "delivered input", saved.readFile(t, "train.py"), "missing")
}

func TestSetupRunsBeforeFilesReturnToTheWorkingFolder(t *testing.T) {
	lost, next := startPod(t), startWorker(t)
	lost.openKey()
	lost.start(1, "mkdir input/repo; echo trained >input/repo/weights", nil)
	lost.end()
	saved := newFakeNode("output")
	saved.takeSnapshot(lost)

	saved.restore(next, nil, 2)
	next.start(2, "", fields{
		"command": []string{next.root.Agent(), "-root", string(next.root), "setup", "/bin/sh", "-c", "cat input/repo/*"},
		"env":     fields{"DEKUPER_SETUP": stepShellFunction + "mkdir input/repo; echo fresh | tee input/repo/code >input/repo/weights; step setup", agentVariable: "1"},
	})
	next.awaitStep("setup")
	saved.takeSnapshot(next)
	equal(t, "copy during the setup", saved.readFile(t, "repo/weights"), "trained\n")
	next.resumeFromStep("setup")
	equal(t, "log", next.log(), "fresh\ntrained\n")
}

func TestSnapshotsIncludeFilesThatStayOpen(t *testing.T) {
	p := startPod(t)
	p.openKey()
	saved := newFakeNode("output")
	p.start(1, stepShellFunction+`echo 1 >output/metrics; echo older >output/train.log; exec 3>output/events; echo 1 >&3; step first
		exec 4>>output/metrics 5>output/train.log 6>output/new.pt; echo 2 >&3; echo 2 >&4; echo 2 >&5; echo 2 >&6; step second`, nil)
	p.awaitStep("first")
	saved.takeSnapshot(p)
	p.resumeFromStep("first")
	p.awaitStep("second")
	// The first iteration takes a snapshot while the command runs, and the second after the command has been
	// stopped.
	for range 2 {
		saved.takeSnapshot(p)
		for name, want := range map[string]string{"metrics": "1\n2\n", "events": "1\n2\n", "train.log": "2\n", "new.pt": "2\n"} {
			equal(t, name, saved.readFile(t, name), want)
		}
		p.stop()
		p.end()
	}
}

func TestAFullDiskEndsTheCommandAndKeepsItsFiles(t *testing.T) {
	// In these pods, tmp is a volume, and opt belongs to the image's own file system.
	for _, folder := range []string{"tmp", "opt"} {
		t.Run(folder, func(t *testing.T) {
			p := startPod(t)
			p.openKey()
			p.start(1, "trap 'echo saved >output/last; exit 0' TERM; mkdir -p "+folder+"; head -c 3000000 /dev/urandom >"+folder+"/cache; sleep 60 & wait",
				fields{"storageBytes": 2 << 20, "graceBytes": 1 << 20})
			equal(t, "reason", p.end().Reason, "disk-full")
			equal(t, "the log names the setting", strings.Contains(p.log(), "storage of 2 MiB, so the command is stopped. Raise `resources.storage`"), true)
			equal(t, "files", p.delivered(), "last")
			equal(t, "the large file is named", strings.HasSuffix(p.outputIndex(fields{"isResult": true}).Skipped[0].Path, folder+"/cache"), true)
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
