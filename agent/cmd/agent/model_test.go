package main

// The model-based test checks that what is restored is what was saved. A seed gives a history of random file
// operations, which the task's command executes, with snapshots, commits, crashes and moves in between.
//
// The model is a plain folder in which a second process executes the same operations, without an agent. Each
// operation must give the same error in both, and leave the same files. Each snapshot is then restored, and
// must equal the pod's files at the time of its hold.
//
// The first quarter of the seeds also play a shorter history with size limits, and one with a volume.

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"dekuper.io/agent/internal/filetest"
)

var (
	modelSeeds   = flag.String("seeds", "1-4", "the seeds of the model-based test, such as 7 or 1-200")
	reflinkSeeds = flag.String("reflink-seeds", "", "the seeds that it plays on a loop mount of XFS")
)

const (
	episodesPerHistory = 6
	modelSetup         = "mkdir input/built ~/tool; echo 1 >input/built/a; echo 2 >" + setupFileAtHome
	setupFileAtHome    = "root/tool/a"
)

func TestRandomHistoriesRestoreWhatWasSaved(t *testing.T) {
	t.Parallel()
	requireContainers(t)
	playSeeds(t, "seeds", *modelSeeds, os.TempDir())
	if *reflinkSeeds != "" {
		t.Run("XFS", func(t *testing.T) { playSeeds(t, "reflink-seeds", *reflinkSeeds, mountXFS(t)) })
	}
}

func TestNonBlockingOpenOfHeldFileSucceedsHoweverTheFileIsNamed(t *testing.T) {
	t.Parallel()
	requireContainers(t)
	h := newHistory(t, 1, os.TempDir())
	h.begin()
	writeAll := func(fill uint64) {
		for _, via := range []string{"path", "openat2", "dirfd", "symlink", "proc"} {
			h.apply(filetest.Operation{
				Kind: "write", Path: "checkpoint/" + via, Via: via, Length: 1 << 20, Fill: fill,
				Flags: os.O_WRONLY | os.O_CREATE | os.O_TRUNC | syscall.O_NONBLOCK,
			})
		}
	}
	writeAll(1)
	s := h.hold(true, nil)
	writeAll(2)
	h.save(s, nil)
	h.restore(s, true)
}

func playSeeds(t *testing.T, flagName, seeds, parent string) {
	from, to, _ := strings.Cut(seeds, "-")
	first, firstErr := strconv.Atoi(from)
	last, lastErr := strconv.Atoi(cmp.Or(to, from))
	if firstErr != nil || lastErr != nil || last < first {
		t.Fatalf("-%s is %q; expected a number or a range, such as 1-200", flagName, seeds)
	}
	totals := &modelTotals{}
	t.Cleanup(func() {
		holds, pauses, voids := totals.holds.Load(), totals.pauses.Load(), totals.voids.Load()
		t.Logf("Of %d holds, %d paused the command, and %d were discarded.", holds, pauses, voids)
		equal(t, "hardly any snapshot is discarded", voids <= 1+holds/200, true)
		equal(t, "many histories include a pause", pauses > 0 || holds < 200, true)
	})
	run := func(title string, number int, play func(*history)) {
		t.Run(fmt.Sprint(title, " ", number), func(t *testing.T) {
			t.Parallel()
			h := newHistory(t, number, parent)
			h.totals = totals
			defer func() {
				if t.Failed() {
					t.Logf("Repeat this history with `go -C agent test ./cmd/agent -run RandomHistories -%s %d`:\n%s",
						flagName, number, strings.Join(h.steps, "\n"))
				}
			}()
			play(h)
		})
	}
	for number := first; number <= last; number++ {
		run("seed", number, (*history).play)
		if number <= first+(last-first)/4 {
			run("size limits with seed", number, (*history).playSizeLimits)
			run("volume with seed", number, (*history).playVolume)
		}
	}
}

type modelTotals struct{ holds, pauses, voids atomic.Int32 }

type history struct {
	t         *testing.T
	random    *rand.Rand
	generator *filetest.Generator
	steps     []string

	root, reference, socket string
	inotify                 string
	hasSetup                bool

	pod *pod
	// script is the task's command, or nil if that has ended. model works in the reference folder.
	script, model *remoteScript
	// initial has the files that the first command found.
	initial filetest.Tree
	// given has the inputs and the setup's files that were untouched when the command started.
	given filetest.Tree
	ties  filetest.Ties
	// counters are the files of the busy writer, while it runs.
	counters []filetest.Counter

	totals         *modelTotals
	attempt, holds int
	inputs         *folderCopy
	snapshots      []*modelSnapshot
	lastCopies     map[string]*folderCopy
	// stored has the chunks of each folder that the agent need not send again.
	stored map[string]map[string][]byte
}

func newHistory(t *testing.T, number int, parent string) *history {
	folder, err := os.MkdirTemp(parent, "model") // A socket's path must be short.
	must(t, err)
	t.Cleanup(func() { removeTree(t, folder) })
	h := &history{
		t: t, random: rand.New(rand.NewPCG(uint64(number), 0)),
		root: folder + "/pod", reference: folder + "/reference", socket: folder + "/script.sock",
		inotify:  []string{"out of instances", "available", "out of watches", "available"}[number%4],
		hasSetup: number%5 < 2,
		totals:   &modelTotals{}, inputs: sealInputs(t), lastCopies: map[string]*folderCopy{},
		stored: map[string]map[string][]byte{"checkpoint": {}, "output": {}},
	}
	h.generator = filetest.NewGenerator(h.random, h.reference, h.root)
	h.note("inotify: %s, setup: %t", h.inotify, h.hasSetup)
	return h
}

func (h *history) begin() {
	h.replacePod()
	h.open(nil)
	h.startCommand()
	h.initial = h.scan(h.root)
	h.given = h.initial
	h.resetModel()
}

func (h *history) play() {
	h.begin()
	h.operate(25)
	episodes := []func(){
		h.quietSnapshot, h.snapshotAmidChanges, h.snapshotAmidChanges, h.busySnapshot, h.brokenCopy, h.restart, h.restart,
		h.overlappingCommits, h.crashAfterCommit,
	}
	for range episodesPerHistory {
		filetest.Pick(h.random, episodes...)()
		// A single change shows whether the agent notices it without the help of others.
		h.operate(filetest.Pick(h.random, 1, 4, 15))
	}
	h.endCommand("exit")
	final := h.hold(false, nil)
	final.isResult = true
	h.save(final, nil)
	h.checkResult(final)
	for _, s := range h.snapshots {
		if !s.isChecked {
			h.restore(s, true)
		}
	}
}

func (h *history) flip() bool { return h.random.IntN(2) == 0 }

func (h *history) quietSnapshot() { h.save(h.hold(h.flip(), nil), nil) }

func (h *history) snapshotAmidChanges() {
	s := h.hold(h.flip(), nil)
	h.operate(filetest.Pick(h.random, 0, 15))
	h.save(s, func() { h.operate(15) })
}

func (h *history) busySnapshot() {
	h.counters = filetest.RandomCounters(h.random)
	h.inPodOnly(filetest.Operation{Kind: "start-writer", Counters: h.counters})
	h.save(h.hold(h.flip(), nil), nil)
	h.inPodOnly(filetest.Operation{Kind: "stop-writer"})
	h.counters = nil
	h.removeBusyFolders()
}

func (h *history) brokenCopy() {
	isCommit := h.flip()
	s := h.hold(isCommit, nil)
	h.breakOffCopy(s)
	h.operate(10)
	if isCommit {
		h.save(s, nil)
	} else {
		h.thaw(s)
	}
}

// overlappingCommits commits during a copy. Of two such commits, the later one replaces the earlier.
func (h *history) overlappingCommits() {
	first := h.hold(h.flip(), nil)
	var next *modelSnapshot
	h.save(first, func() {
		for range 1 + h.random.IntN(2) {
			h.operate(6)
			next = h.hold(true, first)
		}
		h.operate(6)
	})
	h.operate(6)
	h.save(next, nil)
}

func (h *history) crashAfterCommit() {
	s := h.hold(true, nil)
	h.operate(10)
	ending := filetest.Pick(h.random, "crash", "lose the container")
	h.endCommand(ending)
	h.save(s, nil)
	h.restore(s, ending != "crash" || h.flip())
	h.resetModel()
}

// restart resumes from the newest snapshot or, as after an interrupted save, from the one before it.
func (h *history) restart() {
	h.endCommand(filetest.Pick(h.random, "crash", "exit", "stop"))
	if h.flip() || len(h.snapshots) == 0 {
		h.save(h.hold(false, nil), nil)
	}
	h.restore(filetest.Pick(h.random, h.snapshots[max(0, len(h.snapshots)-2):]...), h.flip())
	h.resetModel()
}

// operate executes some groups of operations in the reference folder and in the pod.
func (h *history) operate(groups int) {
	for range groups {
		operations, err := h.generator.Next()
		must(h.t, err)
		for _, operation := range operations {
			if !h.apply(operation) {
				break
			}
		}
	}
}

func (h *history) apply(operation filetest.Operation) (hasSucceeded bool) {
	wanted := h.model.apply(operation)
	h.note("  %v: %s", operation, cmp.Or(wanted, "ok"))
	if got := h.script.apply(operation); got != wanted {
		h.t.Fatalf("errno: %v gave %q in the pod, but %q in a plain folder", operation, got, wanted)
	}
	return wanted == ""
}

func (h *history) inPodOnly(operation filetest.Operation) {
	h.note("  %v", operation)
	if failure := h.script.apply(operation); failure != "" {
		h.t.Fatalf("errno: %v gave %q", operation, failure)
	}
}

// removeBusyFolders keeps the history reproducible, because the busy writer's files depend on timing.
func (h *history) removeBusyFolders() {
	for _, folder := range filetest.Folders {
		must(h.t, os.RemoveAll(filepath.Join(h.root, folder, filetest.BusyFolder)))
	}
}

// observe returns the pod's files, which must equal the model's, and the given ones that are still untouched.
func (h *history) observe() (tree filetest.Tree, given map[string]bool) {
	tree, given = h.scan(h.root), map[string]bool{}
	if h.report("the pod, compared with a plain folder", filetest.Differences(tree, h.scan(h.reference))) {
		h.t.FailNow()
	}
	for name, entry := range h.given {
		given[name] = tree[name] == entry
	}
	h.ties.Apply(tree)
	return tree, given
}

// restore starts the command from a snapshot, and checks what it finds.
func (h *history) restore(s *modelSnapshot, isMove bool) {
	// A surviving pod has no original of a file that the setup wrote into the home folder.
	if !isMove && s.given[setupFileAtHome] {
		entry, exists := h.scan(h.root)[setupFileAtHome]
		isMove = !exists || entry != h.given[setupFileAtHome]
	}
	what := "rollback to " + s.id
	if isMove {
		what, s.isChecked = "new pod from "+s.id, true
		h.replacePod()
	}
	h.note("%s", what)
	h.open(s.copies)
	h.startCommand()
	got := h.scan(h.root)
	// Untouched inputs and the setup's files are not saved, so each pod gives them its own times.
	saved := maps.Clone(s.wanted)
	maps.DeleteFunc(saved, func(name string, _ filetest.Entry) bool { return s.given[name] })
	differences := slices.Concat(filetest.Differences(got, s.wanted), filetest.TimeDifferences(got, saved))
	if err := filetest.CheckInstant(h.root, s.counters); err != nil {
		differences = append(differences, "instant: "+err.Error())
	}
	h.report(what, differences)
	h.ties = filetest.TiesOf(got, saved)
	h.removeBusyFolders()
	maps.DeleteFunc(got, func(name string, _ filetest.Entry) bool { return !s.given[name] })
	h.given = got
}

func (h *history) replacePod() {
	if h.pod != nil {
		killAndReap(h.pod.run, h.pod.helper)
	}
	h.pod = startConfinedPod(h.t, h.root, h.inotify)
}

func (h *history) startCommand() {
	h.script = connectScript(h.t, h.socket, func(command []string) {
		order := fields{"command": command}
		if h.hasSetup {
			order["command"] = append([]string{h.pod.root.Agent(), "-root", h.root, "setup"}, command...)
			order["env"] = fields{"DEKUPER_SETUP": modelSetup}
		}
		h.pod.start(h.attempt, "", order)
	})
}

func (h *history) endCommand(how string) {
	h.note("%s", how)
	switch how {
	case "exit":
		must(h.t, h.script.Close())
	case "crash":
		h.script.send(filetest.Operation{Kind: "crash"})
	case "stop":
		h.pod.stop()
	case "lose the container":
		killAndReap(h.pod.run)
	}
	h.pod.end()
	h.script = nil
	must(h.t, h.model.Close())
}

// resetModel makes the reference folder a copy of the pod's folders, and starts a new process in it.
func (h *history) resetModel() {
	removeTree(h.t, h.reference)
	must(h.t, os.Mkdir(h.reference, 0o755))
	cp := exec.Command("cp", slices.Concat([]string{"-a"}, filetest.Folders, []string{h.reference})...)
	cp.Dir, cp.Stderr = h.root, os.Stderr
	must(h.t, cp.Run())
	h.model = connectScript(h.t, h.socket, func(words []string) {
		command := exec.Command(words[0], words[1:]...)
		command.Dir, command.Stderr = h.reference, os.Stderr
		startConfined(h.t, command, "available")
	})
}

func (h *history) scan(root string) filetest.Tree {
	tree, err := filetest.Scan(root)
	must(h.t, err)
	return tree
}

func (h *history) note(format string, values ...any) {
	h.steps = append(h.steps, fmt.Sprintf(format, values...))
}

func (h *history) report(what string, differences []string) (hasFailed bool) {
	h.t.Helper()
	if len(differences) > 0 {
		h.t.Errorf("%s:\n%s", what, filetest.Abbreviate(strings.Join(differences, "\n")))
	}
	return len(differences) > 0
}
