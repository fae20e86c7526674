package slurm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// step is what one srun gets of the job.
type step struct {
	ID     int
	Shares []share
	// BoundGPUs is how many of its node's GPUs each task sees, or 0 if all tasks see the same.
	BoundGPUs int
	// SelectsGPUs is false if the step has not asked for GPUs, and so sees all of them without reserving any.
	SelectsGPUs bool
	Overlaps    bool
}

// share is a step's part of one node.
type share struct {
	Host        string
	Tasks, CPUs int
	GPUs        []int
}

var errBusy = errors.New("the requested nodes are busy")

// place chooses the nodes and GPUs for a step next to the running ones. It returns errBusy if the step must wait.
func (j job) place(given options, running []step) (step, error) {
	hosts, err := j.candidates(given)
	if err != nil {
		return step{}, err
	}
	nodes, tasks := cmp.Or(given.count("nodes"), len(hosts)), given.count("ntasks")
	switch perNode := given.count("ntasks-per-node"); {
	case tasks > 0 && perNode > 0 && !given.has("nodes"):
		nodes = min(nodes, (tasks+perNode-1)/perNode)
	case tasks > 0:
	case perNode > 0:
		tasks = nodes * perNode
	case j.options.has("ntasks"):
		tasks = j.tasks
	default:
		tasks = nodes * max(1, j.options.count("ntasks-per-node"))
	}
	if nodes = min(nodes, tasks); nodes > len(hosts) || nodes == 0 {
		return step{}, fmt.Errorf("the step needs %d nodes, but only %d are available", max(1, nodes), len(hosts))
	}

	gpusPerNode, isPerNode := given.gpusPerNode()
	gpusPerTask := given.count("gpus-per-task")
	if !given.has("gpus-per-task") && !given.has("gpus") && !isPerNode {
		gpusPerTask = j.options.count("gpus-per-task")
	}
	placed := step{Overlaps: given.has("overlap"), SelectsGPUs: isPerNode || given.has("gpus") || gpusPerTask > 0}
	if !strings.HasSuffix(cmp.Or(given["gpu-bind"], j.options["gpu-bind"]), "none") {
		placed.BoundGPUs = gpusPerTask
	}
	if placed.Overlaps {
		running = nil
	}
	cpusPerTask := cmp.Or(given.count("cpus-per-task"), j.options.count("cpus-per-task"), 1)
	counts, gpuCounts := spread(tasks, nodes), spread(given.count("gpus"), nodes)
	for _, host := range hosts {
		at := len(placed.Shares)
		cpus := min(counts[at]*cpusPerTask, j.capacity())
		gpus := max(gpusPerNode, gpuCounts[at], counts[at]*gpusPerTask)
		if gpus > j.gpus {
			return step{}, fmt.Errorf("the step needs %d GPUs on a node, but each has %d", gpus, j.gpus)
		}
		if freeCPUs, freeGPUs := j.free(host, running); cpus <= freeCPUs && gpus <= len(freeGPUs) {
			placed.Shares = append(placed.Shares, share{host, counts[at], cpus, freeGPUs[:gpus]})
		}
		if len(placed.Shares) == nodes {
			return placed, nil
		}
	}
	return step{}, errBusy
}

// capacity is the number of CPUs per node that the script counts on, which may differ from what the pod has.
func (j job) capacity() int {
	tasks := spread(j.tasks, len(j.hosts))[0]
	if j.options.has("cpus-per-task") || tasks > 1 {
		return tasks * max(1, j.options.count("cpus-per-task"))
	}
	return max(j.cpus, j.gpus)
}

func (j job) free(host string, running []step) (cpus int, gpus []int) {
	cpus, gpus = j.capacity(), sequence(0, j.gpus)
	for _, other := range running {
		for _, used := range other.Shares {
			if used.Host == host && !other.Overlaps {
				cpus -= used.CPUs
				gpus = slices.DeleteFunc(gpus, func(gpu int) bool { return slices.Contains(used.GPUs, gpu) })
			}
		}
	}
	return cpus, gpus
}

// candidates returns the nodes that --nodelist, --exclude and --relative leave for a step.
func (j job) candidates(given options) (hosts []string, err error) {
	wanted, excluded := expandHosts(given["nodelist"]), expandHosts(given["exclude"])
	for _, host := range wanted {
		if !slices.Contains(j.hosts, host) {
			return nil, fmt.Errorf("%s is not one of the job's nodes", host)
		}
	}
	for _, host := range j.hosts[min(given.count("relative"), len(j.hosts)):] {
		if (len(wanted) == 0 || slices.Contains(wanted, host)) && !slices.Contains(excluded, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts, nil
}

// stepTask is one process of a step. gpus is meaningful only if the step selects GPUs.
type stepTask struct {
	host      string
	variables environment
	gpus      []int
}

// tasks lists a step's tasks by rank, in Slurm's block distribution.
func (s step) tasks(given options) (all []stepTask) {
	var hosts []string
	var counts []int
	total := 0
	for _, node := range s.Shares {
		hosts, counts, total = append(hosts, node.Host), append(counts, node.Tasks), total+node.Tasks
	}
	for nodeID, node := range s.Shares {
		ranks := sequence(len(all), node.Tasks)
		for localID, rank := range ranks {
			env := environment{"SLURMD_NODENAME": node.Host, "SLURM_GTIDS": joinNumbers(ranks)}
			env.setOptions(given)
			env.set(rank, "SLURM_PROCID")
			env.set(localID, "SLURM_LOCALID")
			env.set(nodeID, "SLURM_NODEID")
			env.set(s.ID, "SLURM_STEP_ID", "SLURM_STEPID")
			env.set(total, "SLURM_NTASKS", "SLURM_NPROCS", "SLURM_STEP_NUM_TASKS")
			env.set(len(hosts), "SLURM_NNODES", "SLURM_STEP_NUM_NODES")
			env.set(strings.Join(hosts, ","), "SLURM_STEP_NODELIST")
			env.set(formatCounts(counts), "SLURM_TASKS_PER_NODE", "SLURM_STEP_TASKS_PER_NODE")
			gpus := node.GPUs
			if s.SelectsGPUs {
				env.set(len(gpus), "SLURM_GPUS_ON_NODE")
				env.set(joinNumbers(gpus), "SLURM_STEP_GPUS")
			}
			if s.BoundGPUs > 0 {
				gpus = gpus[localID*s.BoundGPUs:][:s.BoundGPUs]
			}
			all = append(all, stepTask{node.Host, env, gpus})
		}
	}
	return all
}
