package container

import (
	"fmt"
	"maps"
	"os"
	"strconv"
	"time"

	"dekuper.io/agent/internal/userland/torchcheck"
)

// exitNoGPU (EX_UNAVAILABLE in sysexits.h) is the command's exit code when PyTorch detects no GPU.
const exitNoGPU = 69

const torchReportPollInterval = time.Second

// checkingTorch runs the task's command, and kills all its processes if one of them reports that PyTorch sees
// no GPU. It polls a report file, because a script or a pipeline may hide that process's exit code.
func (f *first) checkingTorch(order Order, run func(Order) int) (exitCode int) {
	report := f.root.TorchReport()
	os.Remove(report)
	if !torchcheck.HasRealGPUs(string(f.root)) {
		return run(order)
	}
	env := map[string]string{torchcheck.Variable: report}
	maps.Copy(env, order.Env)
	order.Env = env
	ended := make(chan int, 1)
	go func() { ended <- run(order) }()
	for {
		select {
		case exitCode = <-ended:
			return exitCode
		case <-time.After(torchReportPollInterval):
		}
		if fault := torchcheck.Read(report); fault.Reason != "" {
			killEverything()
			<-ended
			fmt.Fprintf(
				f.log,
				"dekuper: torch sees none of the task's GPUs, so the command is ended. %s\n",
				fault.Message,
			)
			return exitNoGPU
		}
	}
}

// withProcessesJoinedOnCPU returns the variables of any process, also of one that mpirun starts from another worker.
// Without a real GPU, Accelerate ignores its launcher unless it is told to use the CPU, and each process trains alone.
func withProcessesJoinedOnCPU(env map[string]string, root string) map[string]string {
	workers, _ := strconv.Atoi(env["NNODES"])
	processes, _ := strconv.Atoi(env["PET_NPROC_PER_NODE"])
	if workers*processes <= 1 || torchcheck.HasRealGPUs(root) {
		return env
	}
	joined := map[string]string{"ACCELERATE_USE_CPU": "true"}
	maps.Copy(joined, env)
	return joined
}

// TorchFault returns the reason why PyTorch saw no GPU, or "" if the command ended for another reason.
func (c *Container) TorchFault(exitCode int) (reason string) {
	if exitCode == exitNoGPU {
		_ = c.query(queryTorchFault, queryTimeout, &reason)
	}
	return reason
}
