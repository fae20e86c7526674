package main

import (
	"encoding/json"
	"fmt"
	"testing"
)

// resumeFrom starts a new pod from a snapshot of the output, which is taken with these options.
func resumeFrom(t *testing.T, earlier *pod, options fields) *pod {
	root, chunks := earlier.snapshot(options)
	next := startWorker(t)
	next.openFrom(chunks, fields{"seed": seed, "salt": salt, "output": []string{root}})
	return next
}

func TestFilesFromOtherFoldersFollowARunThroughSeveralPods(t *testing.T) {
	first := startPod(t)
	first.openKey()
	first.start(1, `mkdir -p results usr/src/app; echo 1 | tee results/part-1 results/rows results/old usr/src/app/model >output/position
		chmod 750 results/part-1; touch -d @1000 results/part-1`, nil)
	first.end()
	stoppedInSetup := resumeFrom(t, first, nil)
	next := resumeFrom(t, stoppedInSetup, nil)
	next.startAfterSetup(2, "mkdir results", "echo 2 | tee results/part-2 >>results/rows; rm results/old; cat results/rows; stat -c '%a %Y' results/part-1")
	equal(t, "restored", next.log(), "1\n2\n750 1000\n")
	index := next.outputIndex()
	equal(t, "files", index.Shadowed.paths(), "other/results/part-1 other/results/part-2 other/results/rows other/usr/src/app/model")
	equal(t, "named", fmt.Sprint(index.Skipped), "[]")
}

func TestACommitSavesFilesFromOtherFolders(t *testing.T) {
	first := startCommitting(t, "mkdir results; echo 1 | tee results/part-1 >checkpoint/position; dekuper-commit; sleep 600")
	first.answerCommit(fields{"hold": "1"})
	next := resumeFrom(t, first, fields{"isFrozen": true, "hold": "1"})
	next.startAfterSetup(2, "echo 1 >checkpoint/position", "cat results/part-1")
	equal(t, "restored", next.log(), "1\n")
}

func TestAHoldCountsFilesFromOtherFoldersAsScratchData(t *testing.T) {
	p := startCommitting(t, "mkdir results; echo 1 >checkpoint/position; echo 1234 >results/part-1; dekuper-commit; sleep 600")
	p.answerCommit(fields{"hold": "1"})
	var held struct {
		ScratchBytes int64
		Output       struct{ IsEmpty bool }
	}
	must(t, json.NewDecoder(p.request("POST", "/freeze", fields{"action": "hold", "hold": "2"}).Body).Decode(&held))
	equal(t, "the hold", fmt.Sprint(held), "{5 {false}}")
}

func TestAScriptThatStartsOverGetsNoInterruptedDownload(t *testing.T) {
	first := startPod(t)
	first.openKey()
	first.start(1, "mkdir data; echo half | tee data/archive tmp/lock >~/.history", nil)
	first.end()
	next := resumeFrom(t, first, nil)
	next.start(2, "test -e data || echo absent", nil)
	equal(t, "the download", next.log(), "absent\n")
	equal(t, "named", fmt.Sprint(next.outputIndex().Skipped), "[]")
}

func TestAFolderThatASnapshotOmitsIsALossUnlessItIsWrittenAgain(t *testing.T) {
	first := startPod(t)
	first.openKey()
	first.start(1, "mkdir data results; echo 12345 | tee data/archive results/part-1 >output/position", nil)
	first.end()
	next := resumeFrom(t, resumeFrom(t, first, fields{"scratchBytes": 1}), nil)
	next.start(2, "mkdir data results; echo 12345 | tee data/archive >results/part-2", nil)
	next.end()
	equal(t, "named", fmt.Sprint(next.outputIndex().Skipped), "[{/results/part-1 earlier-pod}]")
}

func TestAFileThatAStoppedRunsResultLacksIsALossAfterAResume(t *testing.T) {
	first := startPod(t)
	first.openKey()
	first.start(1, fmt.Sprintf("mkdir results; echo 1 | tee results/a >output/position; yes | head -c %d >results/b", snapshotBytes), nil)
	first.end()
	next := resumeFrom(t, first, fields{"isResult": true})
	next.start(2, "true", nil)
	next.end()
	index := next.outputIndex()
	equal(t, "the result", fmt.Sprint(index.Shadowed.paths(), index.Skipped), "other/results/a[{/results/b earlier-pod}]")
}

func TestAModelThatAnInstalledPackageSavesBesideItsCodeComesBack(t *testing.T) {
	const packages = "tmp/.dekuper-install/env/python/lib/python3.12/site-packages"
	p := startPod(t)
	p.openKey()
	p.startAfterSetup(1, "mkdir -p "+packages+"/kit; yes | head -c 2000000 >"+packages+"/kit/vocabulary",
		"cd "+packages+"; mkdir kit/runs; yes | head -c 2000000 >kit/runs/model; echo 1 >kit/runs/config")
	p.end()
	index := p.outputIndex(fields{"maxBytes": 8 << 20})
	equal(t, "files", index.Shadowed.paths(), "other/"+packages+"/kit/runs/config other/"+packages+"/kit/runs/model")
	equal(t, "named", fmt.Sprint(index.Skipped), "[]")
}
