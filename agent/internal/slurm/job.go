// Package slurm runs Slurm batch scripts on a run's workers, without Slurm.
//
// The task's command is dekuper-sbatch on every worker. Each one starts tasks for srun, as slurmd would. The first
// also runs the script, once, and shares out the CPUs and GPUs among concurrent steps. Tasks stay in the process
// group of their worker's command, so stops, grace periods and snapshots treat them like any other process.
package slurm

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// job is the allocation that a script runs in. CPUs and GPUs are per node.
type job struct {
	hosts             []string
	tasks, cpus, gpus int
	options           options
}

// currentJob reads the workers and their size from the daemon's variables.
func currentJob(given options) job {
	hosts := strings.Split(os.Getenv("NODE_IPS"), ",")
	tasks := cmp.Or(given.count("ntasks"), len(hosts)*max(1, given.count("ntasks-per-node")))
	return job{hosts, tasks, max(1, envCount("SLURM_CPUS_ON_NODE")), envCount("SLURM_GPUS_ON_NODE"), given}
}

func envCount(name string) int {
	count, _ := strconv.Atoi(os.Getenv(name))
	return count
}

// variables returns what sbatch sets for a batch script. As in Slurm, some exist only with their option.
func (j job) variables(rank int) environment {
	env := environment{"SLURM_CLUSTER_NAME": "dekuper", "SLURM_SUBMIT_HOST": j.hosts[0], "SLURMD_NODENAME": j.hosts[rank]}
	env.set(os.Getenv("SLURM_JOB_ID"), "SLURM_JOBID")
	env.set(cmp.Or(j.options["job-name"], "sbatch"), "SLURM_JOB_NAME")
	env.set(strings.Join(j.hosts, ","), "SLURM_JOB_NODELIST", "SLURM_NODELIST")
	env.set(len(j.hosts), "SLURM_JOB_NUM_NODES", "SLURM_NNODES")
	env.set(formatCounts(spread(j.tasks, len(j.hosts))), "SLURM_TASKS_PER_NODE")
	env.set(formatCounts(spread(j.cpus*len(j.hosts), len(j.hosts))), "SLURM_JOB_CPUS_PER_NODE")
	env.set(0, "SLURM_PROCID", "SLURM_LOCALID", "SLURM_NODEID", "SLURM_GTIDS")
	if j.options.has("ntasks") || j.options.has("ntasks-per-node") {
		env.set(j.tasks, "SLURM_NTASKS", "SLURM_NPROCS")
	}
	env.setOptions(j.options)
	if j.gpus > 0 {
		env.set(joinNumbers(sequence(0, j.gpus)), "SLURM_JOB_GPUS")
		if _, isSet := os.LookupEnv(visibleGPUs); !isSet {
			env[visibleGPUs] = env["SLURM_JOB_GPUS"]
		}
	}
	if attempt := envCount("ATTEMPT"); attempt > 1 {
		env.set(attempt-1, "SLURM_RESTART_COUNT")
	}
	// mpirun would take these variables for a real Slurm, instead of starting its daemons through the agent.
	env.set("^slurm", "OMPI_MCA_plm", "PRTE_MCA_plm")
	return env
}

const visibleGPUs = "CUDA_VISIBLE_DEVICES"

// environment maps variables to their values.
type environment map[string]string

func currentEnvironment() environment {
	env := environment{}
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	return env
}

func (e environment) set(value any, names ...string) {
	for _, name := range names {
		e[name] = fmt.Sprint(value)
	}
}

// setOptions sets the variables that repeat an option, such as SLURM_CPUS_PER_TASK.
func (e environment) setOptions(given options) {
	const repeated = "ntasks-per-node cpus-per-task cpus-per-gpu gpus gpus-per-node gpus-per-task gpu-bind mem-per-cpu mem-per-gpu"
	for prefix, names := range map[string]string{"SLURM_": repeated, "SLURM_JOB_": "account partition qos"} {
		for name := range strings.FieldsSeq(names) {
			if given.has(name) {
				e[prefix+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))] = given[name]
			}
		}
	}
}

// spread divides a total evenly, with the remainder going to the first nodes.
func spread(total, nodes int) []int {
	counts := make([]int, nodes)
	for at := range counts {
		counts[at] = (total + nodes - 1 - at) / nodes
	}
	return counts
}

// formatCounts writes a number per node as Slurm does, such as 2(x3),1.
func formatCounts(counts []int) string {
	var groups []string
	for len(counts) > 0 {
		same := 1
		for same < len(counts) && counts[same] == counts[0] {
			same++
		}
		group := strconv.Itoa(counts[0])
		if same > 1 {
			group += fmt.Sprintf("(x%d)", same)
		}
		groups, counts = append(groups, group), counts[same:]
	}
	return strings.Join(groups, ",")
}

func sequence(first, length int) (numbers []int) {
	for at := range length {
		numbers = append(numbers, first+at)
	}
	return numbers
}

func joinNumbers(numbers []int) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(numbers), "[]"), " ", ",")
}
