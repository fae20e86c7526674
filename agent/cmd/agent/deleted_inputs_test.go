package main

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

// podWithInputs is a pod whose attempts start from the snapshot of the attempt before.
type podWithInputs struct {
	*pod
	order  fields
	chunks map[string][]byte
	setup  string
}

// startWithInputs returns two pods for one run, whose inputs the given script has made.
func startWithInputs(t *testing.T, script string) (first, second podWithInputs) {
	source := startPod(t)
	source.openKey()
	source.start(1, "cd output; "+script, nil)
	source.end()
	root, chunks := source.snapshot()
	order := fields{"seed": seed, "salt": salt, "inputs": root, "output": []string{}}
	return podWithInputs{startWorker(t), order, chunks, ""}, podWithInputs{startWorker(t), order, chunks, ""}
}

// attempt runs a script and takes a snapshot, as the daemon does. It returns the attempt's own part of the log.
func (p podWithInputs) attempt(number int, script string) string {
	p.t.Helper()
	_, before := p.call("GET", "/log", nil)
	p.order["attempt"] = number
	p.openFrom(p.chunks, p.order)
	if p.setup == "" {
		p.start(number, "cd input; "+script, nil)
	} else {
		p.startAfterSetup(number, "cd input; "+p.setup, "cd input; "+script)
	}
	log := strings.TrimPrefix(p.log(), before)
	root, chunks := p.snapshot()
	maps.Copy(p.chunks, chunks)
	p.order["output"] = []string{root}
	return log
}

const archives = `mkdir data; echo rows >data/rows; tar cf data.tar data; tar cf part-1.tar data; tar cf part-2.tar data; rm -r data; echo x >queued`

func TestACommandThatFailsOnAnInputThatItDeletedGetsItBack(t *testing.T) {
	for name, unpack := range map[string]string{
		"by name":      `tar xf data.tar && rm data.tar`,
		"by a pattern": `cat *.tar >/dev/null && rm *.tar`,
		"in a loop":    `for n in 1 2; do tar xf part-$n.tar && rm part-$n.tar || exit; done`,
	} {
		t.Run(name, func(t *testing.T) {
			first, second := startWithInputs(t, archives)
			script := unpack + ` && echo step >>steps && wc -l <steps && if [ -e queued ]; then rm queue?; echo processed; fi`
			equal(t, "the first attempt", first.attempt(1, script), "1\nprocessed\n")
			for i, p := range []podWithInputs{first, second} { // A restart in place, and then one in a new pod.
				p.attempt(2+2*i, script)
				equal(t, "awaits inputs", p.end().AwaitsInputs, true)
				if log := p.attempt(3+2*i, script); !strings.HasSuffix(log, fmt.Sprintf("moved it.\n%d\n", 2+i)) {
					t.Errorf("the restart printed %q", log)
				}
			}
		})
	}
}

func TestAProcessedInputStaysDeletedWhenTheCommandFailsForAnotherReason(t *testing.T) {
	for name, failure := range map[string]string{
		"with an error about another file": "echo skipping data.tar; cat weights",
		"without any output":               "false",
	} {
		t.Run(name, func(t *testing.T) {
			first, _ := startWithInputs(t, archives)
			const process = `for f in *.tar; do if [ -e $f ]; then echo $f >>processed; rm $f; fi; done; `
			first.attempt(1, process)
			first.attempt(2, process+failure)
			equal(t, "awaits inputs", first.end().AwaitsInputs, false)
			if log := first.attempt(3, process+"wc -l <processed"); !strings.HasSuffix("\n"+log, "\n3\n") {
				t.Errorf("the restart printed %q", log)
			}
		})
	}
}

func TestAnInputIsBroughtBackOnlyOnce(t *testing.T) {
	first, _ := startWithInputs(t, archives)
	first.attempt(1, "rm data.tar")
	for i, awaits := range []bool{true, false} {
		first.attempt(2+i, "rm -f data.tar; cat data.tar")
		equal(t, "awaits inputs", first.end().AwaitsInputs, awaits)
		equal(t, "incidents", first.incidents(), `[{"kind":"not-run","count":1,"reason":"deleted-input","path":"data.tar"},`+
			`{"kind":"failure","count":1,"stage":"command"}]`)
	}
}

func TestANewPodBringsBackAnArchiveThatSetupHasMade(t *testing.T) {
	for name, archive := range map[string]string{"alone": "made.tar", "in a folder": "downloads/made.tar"} {
		t.Run(name, func(t *testing.T) {
			first, second := startWithInputs(t, archives)
			top, _, _ := strings.Cut(archive, "/")
			script := `tar xf ` + archive + ` && rm -r ` + top + ` && echo step >>steps && wc -l <steps`
			first.setup = `mkdir -p $(dirname ` + archive + `); cp data.tar ` + archive
			second.setup = first.setup
			equal(t, "the first attempt", first.attempt(1, script), "1\n")
			second.attempt(2, script)
			equal(t, "awaits inputs", second.end().AwaitsInputs, true)
			if log := second.attempt(3, script); !strings.HasSuffix("\n"+log, "\n2\n") {
				t.Errorf("the restart printed %q", log)
			}
		})
	}
}
