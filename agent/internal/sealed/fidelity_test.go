package sealed

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// scriptPod has the saved folders of one worker below b.dir, and runs shell scripts in them.
type scriptPod struct {
	*box
	inputs             Inputs
	inputsRoot, setup  string
	output, checkpoint *Folder
	inherited          []string
	// node keeps every chunk, whereas a restore deletes those in b.store.
	node *box
}

type podRoots struct{ checkpoint, output []string }

var scriptPodFolders = []string{"checkpoint", "output", "work", "home"}

func newScriptPod(t *testing.T, makeInputs, setup string) *scriptPod {
	p := &scriptPod{box: newBox(t), node: newBox(t), setup: setup}
	p.shell(p.node.dir, "echo code >train.py; "+makeInputs)
	// The client's index has no attributes for folders and symlinks.
	index := p.node.index(p.node.snapshot(NewFolder(p.node.dir, false), 1<<30).root)
	index.PodOnly = nil
	p.inputsRoot = p.node.put(*index)
	t.Cleanup(p.wipe)
	p.replace(podRoots{})
	return p
}

func (p *scriptPod) shell(dir, script string) {
	p.t.Helper()
	command := exec.Command("sh", "-ec", script)
	command.Dir, command.Env = dir, append(os.Environ(), "POD="+p.dir)
	if out, err := command.CombinedOutput(); err != nil {
		p.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func (p *scriptPod) run(script string, folders ...string) {
	p.t.Helper()
	for _, folder := range folders {
		p.shell(p.path(folder), script)
	}
}

func (p *scriptPod) wipe() { p.shell(p.dir, "chmod -R u+rwx .; rm -rf ./*") }

// supply repeats a step until it lacks no chunk.
func (p *scriptPod) supply(step func() ([]string, error)) {
	p.t.Helper()
	for {
		missing, err := step()
		if must(p.t, err); len(missing) == 0 {
			return
		}
		for _, name := range missing {
			chunk, err := os.ReadFile(p.node.store.path(name))
			must(p.t, err)
			must(p.t, p.store.Put(name, strings.NewReader(string(chunk))))
		}
	}
}

func (p *scriptPod) save() podRoots {
	rootsOf := func(folder *Folder) []string {
		saved, _ := p.node.snapshotWith(folder, Wish{Ended: true, WithLeftovers: true})
		return slices.DeleteFunc([]string{saved.root}, func(root string) bool { return root == nothing })
	}
	return podRoots{rootsOf(p.checkpoint), rootsOf(p.output)}
}

func (p *scriptPod) openInputs() {
	p.supply(func() ([]string, error) { return p.inputs.Open(p.t.Context(), p.key, p.store, p.inputsRoot) })
}

func (p *scriptPod) restore(folder *Folder, roots []string) {
	p.supply(func() ([]string, error) { return folder.Restorer.Restore(p.t.Context(), p.key, p.store, roots) })
}

func (p *scriptPod) inherit() {
	for _, root := range p.inherited {
		p.supply(func() ([]string, error) {
			return p.output.Restorer.RestoreInherited(p.t.Context(), p.key, p.store, root, 0)
		})
		p.supply(func() ([]string, error) { return p.output.Restorer.Inherit(p.t.Context(), p.key, p.store, root, 0) })
	}
}

// replace starts the command in a new pod.
func (p *scriptPod) replace(saved podRoots) {
	p.wipe()
	p.writeAll("checkpoint/ output/ work/ home/")
	p.inputs = Inputs{Dir: p.path("work")}
	p.openInputs()
	p.checkpoint, p.output = NewFolder(p.path("checkpoint"), true), NewOutput(p.path("output"), p.path("work"))
	p.output.AddPrivate(&Area{Name: "home", Dir: p.path("home"), Place: p.path("home")})
	p.restore(p.checkpoint, saved.checkpoint)
	p.restore(p.output, saved.output)
	p.inherit()
	p.run(p.setup, "work")
	must(p.t, p.output.Restorer.RecordCommandStart())
}

// rollBack starts the command again in the same pod.
func (p *scriptPod) rollBack(saved podRoots) {
	ctx := p.t.Context()
	p.restore(p.checkpoint, saved.checkpoint)
	p.supply(func() ([]string, error) { return p.output.Restorer.RollBack(ctx, p.key, p.store, saved.output) })
	p.supply(func() ([]string, error) { return p.output.Restorer.RestoreInputs(ctx, p.key, p.store, p.inputsRoot, 0) })
	p.inherit()
	must(p.t, p.output.Restorer.RecordCommandStart())
}

// observe describes what a script can see, including the ctime order of the entries named step*.
func (p *scriptPod) observe() map[string]string {
	seen := map[string]string{}
	for _, folder := range scriptPodFolders {
		ctimes, firstNames := map[int64]string{}, map[fileID]string{}
		must(p.t, filepath.Walk(p.path(folder), func(name string, info fs.FileInfo, _ error) error {
			if name == p.path(folder) {
				return nil
			}
			content, _ := os.Readlink(name)
			if info.Mode().IsRegular() {
				plain, _ := os.ReadFile(name)
				content = string(plain)
			}
			version := stampOf(info)
			firstNames[version.fileID] = cmp.Or(firstNames[version.fileID], info.Name())
			seen[name[len(p.dir):]] = fmt.Sprintln(info.Mode(), info.ModTime(), firstNames[version.fileID], content)
			if strings.HasPrefix(info.Name(), "step") {
				ctimes[version.changed] += info.Name()
			}
			return nil
		}))
		for _, ctime := range slices.Sorted(maps.Keys(ctimes)) {
			seen["ctimes of "+folder] += ctimes[ctime] + " "
		}
	}
	return seen
}

func (p *scriptPod) expect(when string, want map[string]string) {
	p.t.Helper()
	got := p.observe()
	all := maps.Clone(got)
	maps.Copy(all, want)
	for name := range all {
		if got[name] != want[name] {
			p.t.Errorf("%s, %q is %q instead of %q", when, name, got[name], want[name])
		}
	}
}

// expectRestarts saves the pod, and checks both ways back after a script has changed the folders again.
func (p *scriptPod) expectRestarts(later string, folders ...string) {
	p.t.Helper()
	want, saved := p.observe(), p.save()
	for i, restart := range []func(podRoots){p.rollBack, p.replace, p.rollBack} {
		p.run(later, folders...)
		restart(saved)
		p.expect(fmt.Sprint("after restart ", i), want)
		if again := p.save(); fmt.Sprint(again) != fmt.Sprint(saved) {
			p.t.Errorf("after restart %d, unchanged folders have other roots: %v and %v", i, saved, again)
		}
	}
}

func TestEverySavedFolderComesBackAsTheScriptLeftIt(t *testing.T) {
	for title, scripts := range map[string][2]string{
		"dates": {
			`mkdir -p a/b empty; echo 1 >a/b/f; : >marker; ln -s a l; touch -d @-86400.5 old; touch -d @0 a`,
			`touch a/new empty old; touch -h l`,
		},
		"ctime order": {
			`for make in 'touch step3' 'mkdir step1' 'ln -s x step4' 'touch -d @9 step2'; do sleep 0.02; $make; done`,
			`chmod 600 step3`,
		},
		"modes": {
			`mkdir -p a/b c; echo 1 | tee a/b/f g h; chmod 4755 g; chmod 200 h; chmod 0 a/b; chmod 555 a; chmod 3777 c`,
			`chmod 700 a c g`,
		},
		"hard links": {`mkdir d; echo 1 >a; ln a d/b; cp -p a c; : >e; ln e f`, `rm d/b; ln -f a c`},
		"symlinks": {
			`echo 1 >f; ln -s "$PWD/f" a; ln -s "$POD/output/f" b; ln -s /absent c; ln -s ../../x d; ln -s a/..//f e`,
			`ln -sf f a; rm c; ln -s /later g`,
		},
		"names": {
			`n=$(printf 'a\n\377\357\277\275'); mkdir -p "$n/e"; echo 1 >"$n/$n"; ln -s "$n" "l$n"
			 n=$(printf %0250d 0); mkdir -p $n/$n/$n/$n; echo 2 >$n/$n/$n/$n/$n`,
			`rm -r a*; touch "$(printf 'b\376')"`,
		},
		"other bytes with the same size and date": {`echo 1 >a; echo 2 >b; touch -d @9 a b`, `cp -p b a`},
		"a folder that became a symlink":          {`mkdir a b; echo 1 >a/f; echo 2 >b/f`, `rm -r a; ln -s b a`},
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			p := newScriptPod(t, "", "")
			p.run(scripts[0], scriptPodFolders...)
			p.expectRestarts(scripts[1], scriptPodFolders...)
		})
	}
}

func TestChangesToInputsSurviveARestart(t *testing.T) {
	const inputs = `mkdir -p a/deep b; for f in a/1 a/2 a/deep/3 b/1; do echo $f >$f; done; touch -d @9 */1`
	for title, scripts := range map[string][2]string{
		"deleted":                    {`rm -r a/1 b`, `rm a/2; mkdir b`},
		"renamed":                    {`mv a c; mv train.py main.py`, `mv c a`},
		"swapped":                    {`mv a c; mv b a; mv c b`, `mv a c`},
		"created again":              {`rm -r a; mkdir a; echo new >a/2`, `rm -r a`},
		"edited in an older folder":  {`echo more >>a/deep/3`, `touch a/new; chmod 700 b; cp -p b/1 a/1`},
		"renamed after the snapshot": {`echo 1 >model`, `mv a c; rm -r b`},
		"the setup's files":          {`rm made/1; mv made kept`, `touch kept/3`},
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			p := newScriptPod(t, inputs, `mkdir made; cp a/1 a/2 made`)
			p.run(scripts[0], "work")
			p.expectRestarts(scripts[1], "work")
		})
	}
}

func TestARenamedInputFolderThatDoesNotFitReturnsToItsOldPath(t *testing.T) {
	p := newScriptPod(t, `mkdir data; echo 1 >data/small; seq 100 >data/large`, "")
	p.run(`mv data moved; echo model >model`, "work")
	root := p.node.snapshot(p.output, 100).root
	if got := reasons(p.node.index(root)); !maps.Equal(got, map[string]string{"moved": noRoom}) {
		t.Errorf("skipped %v", got)
	}
	for _, restart := range []func(podRoots){p.rollBack, p.replace} {
		restart(podRoots{output: []string{root}})
		p.run(`test -f data/large -a -f model -a ! -e moved`, "work")
	}
}

func TestAKeptPodResetsEditedInputsAndSavesAllLeftovers(t *testing.T) {
	p := newScriptPod(t, `mkdir data; echo 1 >a; echo 2 >data/b; touch -d @9 a data/b`, "")
	p.run(`cp -p data/b a; mv data moved; mkdir empty; ln -s /absent link`, "work")
	p.openInputs()
	p.output.NextRun(&p.inputs)
	must(t, p.output.Restorer.RecordCommandStart())
	p.run(`grep -q 1 a`, "work")
	want, saved := p.observe(), p.save()
	if index := p.node.index(saved.output[0]); len(slices.Collect(index.locations()))+len(index.Skipped) > 0 {
		t.Errorf("leftovers are delivered: %s", encode(index))
	}
	p.replace(saved)
	p.expect("in a new pod", want)
}

func TestWorkersShareFolderDatesAndNoticeEditsOfBorrowedShards(t *testing.T) {
	p := newScriptPod(t, "", "")
	var roots []string
	for rank := range 2 {
		p.run(fmt.Sprintf(`rm -rf s; mkdir s; echo %d >s/%[1]d; touch -d @9 s/*; touch -d @1%[1]d s`, rank), "checkpoint")
		roots = append(roots, p.save().checkpoint...)
	}
	p.supply(func() ([]string, error) {
		missing, _, err := p.checkpoint.Restorer.RestoreShare(t.Context(), p.key, p.store, roots, Share{IsOwn: []bool{true, false}})
		return missing, err
	})
	if p.save().checkpoint[0] != roots[0] {
		t.Error("the same checkpoint looks like progress")
	}
	p.run(`test $(stat -c %Y s) = 11; cp -p s/0 s/1`, "checkpoint")
	if files := p.node.index(p.save().checkpoint[0]).Files; len(files) != 2 {
		t.Errorf("the checkpoint has %s", encode(files))
	}
}

func TestAVolumeStampsOtherBytesWithTheSameSizeAndDate(t *testing.T) {
	b := newBox(t)
	b.write("a", "1")
	saved := b.snapshotWithStamp(NewVolume(b.dir), "one")
	next := b.withEmptyFolder()
	volume := NewVolume(next.dir)
	next.restoreVolume(volume, b.key, saved.root, "")
	for _, content := range []string{"2", "3"} {
		next.write("a", content)
		next.expectStamps(next.snapshotWithStamp(volume, content, saved.tree...), map[string]string{"a": content})
	}
}

func TestARestoreFollowsNoSymlink(t *testing.T) {
	p := newScriptPod(t, `mkdir a b; echo 1 >a/f; echo 2 >b/f`, "")
	p.run(`rm a/f; chmod 700 a`, "work")
	saved := p.save()
	p.setup = `rm -r a; ln -s b a`
	p.replace(saved)
	p.run(`test -f b/f -a $(stat -c %a b) = 755`, "work")
	for _, bad := range []podOnly{
		{Deleted: []deletion{{Path: escapeMark + "2e./x"}}},
		{Links: []treeLink{{Path: "/x", Target: "y"}}},
		{Folders: []treeFolder{{Path: escapeMark}}},
		{Aliases: []alias{{"a", "../x"}}},
	} {
		if bad.check() == nil {
			t.Errorf("%s is accepted", encode(bad))
		}
	}
}

func TestOnlyWhatARestartLosesIsReportedAsLost(t *testing.T) {
	p := newScriptPod(t, "", "")
	p.run(`ln -s /absent link; touch "$(printf 'a\tb')"`, "checkpoint")
	must(t, syscall.Mkfifo(p.path("checkpoint/pipe"), 0o644))
	listed, err := p.checkpoint.Capturer.list(Wish{})
	must(t, err)
	defer listed.close()
	if !slices.Equal(listed.Skipped, []treeSkip{{"pipe", special}}) {
		t.Errorf("skipped %v", listed.Skipped)
	}
}
