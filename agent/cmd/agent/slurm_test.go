package main

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
)

// startJob runs a batch script on two workers, with two tasks and two GPUs on each.
func startJob(t *testing.T, script string) (first, second *pod) {
	first, second = startPod(t), startWorker(t)
	for rank, p := range []*pod{first, second} {
		p.openKey()
		p.start(1, `cd input && exec dekuper-sbatch -J moss --ntasks-per-node=2 sh -c "$SCRIPT"`, fields{"env": fields{
			"SCRIPT": script, "NODE_RANK": fmt.Sprint(rank), "NODE_IPS": first.address + "," + second.address,
			"SLURM_JOB_ID": "77", "SLURM_GPUS_ON_NODE": "2", "CUDA_VISIBLE_DEVICES": "0,1", "PET_NNODES": "2",
		}})
	}
	return first, second
}

func TestABatchScriptRunsOnceAndSrunStartsItsTasksOnAllWorkers(t *testing.T) {
	first, second := startJob(t, `set -e; module load cuda; cd $SLURM_SUBMIT_DIR
		echo $SLURM_JOB_NAME $SLURM_JOBID $SLURM_NNODES $SLURM_NTASKS $SLURM_TASKS_PER_NODE $PET_NNODES
		scontrol show hostnames $SLURM_JOB_NODELIST | head -n 1
		export SEED=7
		echo 'echo $SLURM_NODEID $NODE_RANK $SLURM_LOCALID $CUDA_VISIBLE_DEVICES $SEED' | srun -l --gpus-per-task=1 sh | sort
		srun -n2 -o logs/%x-%J-%2t.out echo filed; cat logs/moss-77.1-01.out
		for seed in 1 2 3 4 5 6; do srun -n1 -G1 echo $seed >>seeds & done; wait; sort seeds | xargs`)
	equal(t, "log", first.log(), "dekuper: Skipped `module load cuda`.\nmoss 77 2 4 2(x2)\n"+first.address+
		"\n0: 0 0 0 0 7\n1: 0 0 1 1 7\n2: 1 1 0 0 7\n3: 1 1 1 1 7\nfiled\n1 2 3 4 5 6\n")
	equal(t, "the second log", second.log(), "")
	for _, p := range []*pod{first, second} {
		equal(t, "exit code", *p.end().ExitCode, 0)
		equal(t, "incidents", p.incidents(), "null")
	}
}

func TestSrunCopiesNewFilesButKeepsThoseThatANodeWrote(t *testing.T) {
	first, second := startJob(t, `mkdir -p a/empty; echo one >a/config; ln -s a/config link
		srun -n1 -r1 sh -c 'cat link; echo theirs >a/empty/own'
		echo second >a/config; echo ours >a/empty/own; head -c 2000000 /dev/zero >large
		DEKUPER_SLURM_COPY_GIB=0.001 srun -n1 -r1 cat link a/empty/own`)
	equal(t, "log", strings.ReplaceAll(first.log(), second.address, "B"), `one
dekuper: B does not get "/input/large". To copy more, raise DEKUPER_SLURM_COPY_GIB.
dekuper: B keeps its own version of "/input/a/empty/own".
second
theirs
`)
}

func TestScratchIsSavedAndReachesTheOtherNodesAndAnUnusedFolderLeavesNoTrace(t *testing.T) {
	first, _ := startJob(t, `test -d "$WORK" -a -d "$TMPDIR" && echo 0.93 >"$SCRATCH/metrics"
		srun -n1 -r1 --gres-flags allow-task-sharing sh -c 'cat "$SCRATCH/metrics"'`)
	equal(t, "log", first.log(), "0.93\n")
	first.end()
	equal(t, "result", first.outputIndex().paths(), "scratch/metrics")
	if _, err := os.Stat(first.root.Output() + "/work"); err == nil {
		t.Error("the empty folder is still there")
	}
}

func TestFailedAndUnsupportedStepsAreIncidents(t *testing.T) {
	first, _ := startJob(t, `exec 2>/dev/null
		srun sh -c 'exit $SLURM_PROCID' || echo $?
		srun -K sh -c '[ $SLURM_PROCID = 3 ] && exit 5; sleep 600' || echo $?
		srun --multi-prog x || echo $?`)
	equal(t, "log", first.log(), "3\n5\n1\n")
	equal(t, "incidents", first.incidents(), `[{"kind":"not-run","count":2,"reason":"failed","program":"srun"},`+
		`{"kind":"not-run","count":1,"reason":"unsupported","program":"srun --multi-prog"}]`)
}

func TestAStopLetsEveryTaskSaveEvenBehindAShell(t *testing.T) {
	first, second := startJob(t, `srun -n2 sh -c '(
		trap "echo term >../output/term; until [ -e go ]; do sleep 0.05; done; echo saved; exit" TERM
		echo ready >../output/ready; while :; do sleep 0.05; done); true'; echo next line`)
	first.waitForFile("ready")
	second.waitForFile("ready")
	first.stop()
	second.stop()
	for _, p := range []*pod{first, second} {
		p.waitForFile("term")
		must(t, os.WriteFile(p.root.Input()+"/go", nil, 0o644))
	}
	equal(t, "log", strings.ReplaceAll(first.log(), "Terminated\n", ""), "saved\nsaved\n")
	equal(t, "reason", second.end().Reason, "stopped")
	equal(t, "incidents", first.incidents(), "null")
}

func TestAScriptDoesNotGoOnAfterAnEvictedTaskHasSaved(t *testing.T) {
	first, second := startJob(t, `srun -n1 -r1 sh -c 'exec 2>/dev/null; trap "sleep 1; exit 0" TERM
		echo ready >../output/ready; while :; do sleep 0.05; done' 2>../output/notice; echo finished`)
	second.waitForFile("ready")
	second.stop()
	first.waitForFile("notice")
	first.stop()
	equal(t, "log", first.log(), "")
	equal(t, "reason", first.end().Reason, "stopped")
}

func TestSrunWithoutTheRunsTokenIsRefused(t *testing.T) {
	first, second := startJob(t, `echo ready >../output/ready; sleep 600`)
	first.waitForFile("ready")
	token, err := os.ReadFile(second.root.PeerToken())
	must(t, err)
	conn, err := net.Dial("tcp", second.address+":29395")
	must(t, err)
	defer conn.Close()
	conn.Write(make([]byte, len(token)))
	length, err := conn.Read(make([]byte, 1))
	equal(t, "closed without an answer", length == 0 && err != nil, true)
}
