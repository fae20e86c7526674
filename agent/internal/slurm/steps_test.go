package slurm

import (
	"fmt"
	"strings"
	"testing"
)

// describe returns each task's host and GPUs, or the error.
func describe(j job, arguments string, running *[]step) string {
	given, _, err := parseOptions(strings.Fields(arguments))
	if err != nil {
		return err.Error()
	}
	placed, err := j.place(given, *running)
	if err != nil {
		return err.Error()
	}
	*running = append(*running, placed)
	var tasks []string
	for _, task := range placed.tasks(given) {
		tasks = append(tasks, task.host+joinNumbers(task.gpus))
	}
	return strings.Join(tasks, " ")
}

var twoNodes = job{hosts: []string{"a", "b"}, tasks: 4, cpus: 8, gpus: 2, options: options{"ntasks-per-node": "2"}}

func TestSrunsOptionsPlaceItsTasks(t *testing.T) {
	for arguments, wanted := range map[string]string{
		"python -n1":                        "a a b b",
		"-n1":                               "a",
		"-ul -n 3":                          "a a b",
		"--ntasks-per-node 1":               "a b",
		"--tasks-per=1 --kill -K1":          "a b",
		"-N1":                               "a a",
		"--nodes=1 --ntasks=1 -w b":         "b",
		"-n1 -r1":                           "b",
		"-n1 -x a":                          "b",
		"--gpus-per-task=1":                 "a0 a1 b0 b1",
		"--gpus-per-task=1 --gpu-bind=none": "a0,1 a0,1 b0,1 b0,1",
		"-n2 --gres=gpu:a100:1":             "a0 b0",
		"-N3":                               "the step needs 3 nodes, but only 2 are available",
		"-n1 -G4":                           "the step needs 4 GPUs on a node, but each has 2",
		"-w c":                              "c is not one of the job's nodes",
		"-n0":                               `invalid value "0" for --ntasks`,
		"-n":                                "-n needs a value",
		"--container-image=x":               "srun --container-image is not supported",
	} {
		if got := describe(twoNodes, arguments, new([]step)); got != wanted {
			t.Errorf("srun %s: got %q, wanted %q", arguments, got, wanted)
		}
	}
}

// The lists have every option in srun(1) of Slurm 26.11 that srun does not act on.
func TestSchedulerOptionsAreIgnoredAndAllOthersRefused(t *testing.T) {
	const ignored = `--accel-bind=g -Ax --acctg-freq=x --bb=x --bbf=x --bcast --bcast-exclude=x -bx --cluster-constraint=x
		-Mx --comment=x --compress --consolidate-segments -Cx --contiguous -S1 --cores-per-socket=1 --cpu-bind=x
		--cpu-freq=x --cpus-per-gpu=1 --deadline=x --delay-boot=1 -dx -X -mx --exact --exclusive --extra=x -B1
		--gpu-freq=x --gpus-per-socket=1 --gres-flags=x --hint=x -H -I --jobid=1 -Lx --mail-type=x --mail-user=x
		--mcs-label=x --mem=1 --mem-bind=x --mem-per-cpu=1 --mem-per-gpu=1 --mem-update=x --mincpus=1 --mpi=x
		--msg-timeout=1 --network=x --nice -k --ntasks-per-core=1 --ntasks-per-socket=1 --oom-kill-step -O -s -px
		--prefer=x --priority=1 --profile=x --propagate --pty -qx -Q --quit-on-interrupt --reboot --reservation=x
		--resources=x --resv-ports --segment=1 --send-libs --signal=x --slurmd-debug=x --sockets-per-node=1 --spread-job
		--spread-segments --stepmgr --switches=1 --thread-spec=1 -T1 --threads-per-core=1 -t1 --time-min=1 --tmp=1
		--treewidth=1 --tres-bind=x -u --use-min-nodes -v -W1 --wckey=x --x11`
	const refused = `--async --container --container-id --epilog --external-launcher --help --het-group --ignore-signals
		--input --multi-prog --no-allocate --nodefile --ntasks-per-gpu --parsable --preserve-env --prolog --runtime
		--task-epilog --task-prolog --test-only --tres-per-task --usage --version --wait-for-children`
	for option := range strings.FieldsSeq(ignored + " -I30 -koff --nice=5") {
		words := []string{option, "hostname"}
		if name, value, hasValue := strings.Cut(option, "="); hasValue && name != "--nice" {
			words = []string{name, value, "hostname"}
		}
		if _, command, err := parseOptions(words); err != nil || fmt.Sprint(command) != "[hostname]" {
			t.Errorf("srun %s runs %v: %v", words, command, err)
		}
	}
	for option := range strings.FieldsSeq(refused) {
		if _, _, err := parseOptions([]string{option, "x"}); err != unsupportedError("srun "+option) {
			t.Errorf("srun %s: %v", option, err)
		}
	}
}

func TestConcurrentStepsGetTheirOwnGPUsAndThenWait(t *testing.T) {
	var running []step
	for _, wanted := range []string{"a0", "a1", "b0", "b1", errBusy.Error()} {
		if got := describe(twoNodes, "-n1 --exclusive --gres=gpu:1", &running); got != wanted {
			t.Errorf("got %q, wanted %q", got, wanted)
		}
	}
	if got := describe(twoNodes, "-n2 --overlap", &running); got != "a b" {
		t.Errorf("an overlapping step got %q", got)
	}
}

func TestListsHaveSlurmsFormats(t *testing.T) {
	got := fmt.Sprint(expandHosts("n[08-10,12],other"), formatCounts(spread(7, 4)))
	if got != "[n08 n09 n10 n12 other]2(x3),1" {
		t.Errorf("got %q", got)
	}
}
