package main

import (
	"testing"

	"dekuper.io/agent/internal/activity"
)

func TestExcludedPathsAreNeitherSavedNorRolledBack(t *testing.T) {
	p := startPod(t)
	p.openFrom(nil, fields{"seed": seed, "salt": salt, "output": []string{}})
	order := fields{"exclude": []string{"*.part", "/workspace/data", "/output/b", "~/data/", "/tmp"}}
	p.start(1, `mkdir input/data ~/data
		echo 1 | tee input/b input/data/a output/b output/c output/c.part ~/b ~/data/a >tmp/a`, order)
	p.end()
	index := p.outputIndex()
	equal(t, "files", index.paths()+", "+index.Shadowed.paths(), "b c, home/b")
	root, chunks := p.snapshot()

	const files = "input/b input/data/a input/data/new output/new/a.part ~/data/a tmp/a"
	p.start(2, "mkdir output/new; echo 2 | tee "+files+" >/dev/null", order)
	p.end()
	p.openFrom(chunks, fields{"seed": seed, "salt": salt, "output": []string{root}})
	p.start(3, "cat "+files+" | xargs", order)
	equal(t, "after the rollback", p.log(), "1 2 2 2 2 2\n")
}

func TestWritingAnExcludedFileIsNoSave(t *testing.T) {
	p := startPod(t)
	p.openKey()
	script := "mkdir input/data; exec 3>input/a.part 4>input/data/b; for fd in 3 4; do seq 400000 >&$fd; done; step open"
	p.start(1, stepShellFunction+script, fields{"exclude": []string{"*.part", "data/"}})
	p.awaitStep("open")
	equal(t, "phase", p.freeze("look"), activity.Calm)
}
