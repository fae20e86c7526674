package setupinputs

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"
)

type pod struct {
	*testing.T
	home, work string
}

func newPod(t *testing.T) pod {
	p := pod{t, t.TempDir(), t.TempDir()}
	p.shell(p.home, `mkdir src; echo 1 | tee ops.yaml train.py src/a.c; ln -s ops.yaml link
		echo 'cat ops.yaml; echo $ARCH' >gen.sh`)
	return p
}

func (p pod) shell(dir, script string) {
	command := exec.Command("sh", "-ec", script)
	command.Dir = dir
	if output, err := command.CombinedOutput(); err != nil {
		p.Fatalf("%s: %v\n%s", script, err, output)
	}
}

func (p pod) upload(script string) Task {
	p.shell(p.work, fmt.Sprintf("cp -af '%s/.' .", p.home))
	task := Task{Script: script, Dir: p.work, Paths: map[string]bool{}}
	_ = fs.WalkDir(os.DirFS(p.home), ".", func(name string, entry fs.DirEntry, _ error) error {
		task.Paths[name] = !entry.IsDir()
		return nil
	})
	delete(task.Paths, ".")
	return task
}

func (p pod) setUp(script string, earlier *Record) *Record {
	observer := Observe(p.upload(script), earlier)
	p.shell(p.work, script)
	return observer.Stop()
}

func TestVerdictAfter(t *testing.T) {
	for name, test := range map[string]struct{ setup, edit, variable, says string }{
		"no edit":             {"sh gen.sh", "touch ops.yaml", "", "unchanged"},
		"an unread file":      {"sh gen.sh", "echo 22 >train.py", "", "use the changed train.py."},
		"an indirect input":   {"sh gen.sh", "echo 2 >n; touch -r ops.yaml n; mv n ops.yaml", "", "again, because ops.yaml"},
		"a deleted input":     {"sh gen.sh", "rm ops.yaml", "", "again, because ops.yaml"},
		"a symlink":           {"cat link", "ln -sf train.py link", "", "again, because link"},
		"a listed folder":     {"ls src", "mkdir src/b", "", "again, because src/b"},
		"a new source":        {"mkdir -p build; cat src/*.c", "touch src/b.c", "", "again, because src/b.c"},
		"a file by a clone":   {"mkdir clone; ls", "touch eval.py", "", "use the changed eval.py."},
		"a folder by a clone": {"mkdir clone", "rm -r src", "", "use the changed src, src/a.c."},
		"an existence test":   {"[ ! -e fast ]", "touch fast", "", "again, because fast"},
		"an undone patch":     {"sed -i s/1/2/ src/a.c", "", "", "again, because src/a.c"},
		"a consumed archive":  {"cat ops.yaml; rm ops.yaml", "", "", "unchanged"},
		"a renamed input":     {"mv ops.yaml other", "echo 22 >ops.yaml", "", "again, because ops.yaml"},
		"a named variable":    {"sh gen.sh", "", "ARCH", "again, because $ARCH"},
		"an unnamed variable": {"mkdir out; sh gen.sh", "touch a b c", "LR", "use the changed $LR, a, b and 1 more."},
	} {
		t.Run(name, func(t *testing.T) {
			// The verdict must not depend on whether the disk's usage was measured during the script.
			for _, meanwhile := range []string{"true", "du ."} {
				p := newPod(t)
				observer := Observe(p.upload(test.setup), nil)
				p.shell(p.work, meanwhile)
				p.shell(p.work, test.setup)
				record := observer.Stop()
				p.shell(p.work, "touch src/written-by-the-command.c")
				p.shell(p.home, test.edit)
				next := p.upload(test.setup)
				if test.variable != "" {
					next.Variables = map[string]string{test.variable: ""}
				}
				got := record.Judge(next)
				if !strings.Contains(got.Message, test.says) || got.Repeats != strings.HasPrefix(test.says, "again") {
					t.Fatalf("beside %q: got %+v, expected %q", meanwhile, got, test.says)
				}
			}
		})
	}
}

func TestSourcesThatAnIncrementalBuildSkippedStillCount(t *testing.T) {
	const build = "[ a.o -nt src/a.c ] || { cp src/a.c a.o; touch -d tomorrow a.o; }"
	p := newPod(t)
	record := p.setUp(build, p.setUp(build, nil))
	p.shell(p.home, "echo 2 >src/a.c")
	if got := record.Judge(p.upload(build)); !got.Repeats {
		t.Fatal(got)
	}
}

func TestASetupRunsAgainIfItsUploadIsTooLargeToObserve(t *testing.T) {
	task := Task{Dir: t.TempDir(), Paths: map[string]bool{}}
	for i := range maxEntries + 1 {
		task.Paths[fmt.Sprint(i)] = true
	}
	if got := Observe(task, nil).Stop().Judge(task); !got.Repeats || !strings.Contains(got.Message, "could not be observed") {
		t.Fatal(got)
	}
}
