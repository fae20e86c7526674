package main

import "testing"

func TestRollbackBringsBackInputsThatTheNodeDownloaded(t *testing.T) {
	source, p := startPod(t), startWorker(t)
	source.openKey()
	source.start(1, "mkdir -p output/data/train; echo 1 >output/data/train/a; echo 2 >output/data/b", nil)
	source.end()
	root, chunks := source.snapshot()
	order := fields{
		"seed": seed, "salt": salt, "output": []string{},
		"trees": []fields{{"root": root, "to": "data", "seed": seed, "salt": salt}},
	}
	p.openFrom(chunks, order)
	p.start(1, "mv input/data/train input/moved; echo 3 >input/data/b", nil)
	p.end()
	p.openFrom(chunks, order)
	p.start(2, "cd input; ls; cat data/train/a data/b; echo model >model", nil)
	equal(t, "inputs", p.log(), "data\n1\n2\n")
	equal(t, "result", p.outputIndex().paths(), "model")
}
