package task

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"os"
	"runtime"
	"strings"
	"time"

	"dekuper.io/agent/internal/container"
	"dekuper.io/agent/internal/sessions/frames"
	"dekuper.io/agent/internal/userland/stats"
)

// gpusVariable has the number of GPUs that the task's container must have. The daemon sets it for the helper.
const gpuCountVariable = "DEKUPER_GPUS"

// rdmaVariable is set if it must have RDMA too.
const rdmaVariable = "DEKUPER_RDMA"

// idleVariable has the MiB that may be in use on an idle GPU. Without it, nothing checks whether the GPUs are idle.
const gpuIdleMiBVariable = "DEKUPER_GPU_IDLE_MIB"

const (
	gpuCheckInterval = 5 * time.Second
	maxCheckOutputBytes = 16 << 10
)

// becomeReady reports the worker as ready, once its container has the GPUs that were ordered, and they are idle.
func (a *Attempts) becomeReady() {
	for {
		devices, problem := a.checkGPUs()
		isInUse := false
		if idleMiB := os.Getenv(gpuIdleMiBVariable); problem == "" && idleMiB != "" {
			problem = a.runCheck([]string{a.root.Agent(), "gpus-idle", idleMiB}, io.Discard)
			isInUse = problem != ""
		}
		a.change(func(state *State) {
			state.Ready, state.GPUProblem, state.IsGPUInUse = problem == "", problem, isInUse
			state.GPUs, state.Architecture = devices, runtime.GOARCH
		})
		if problem == "" {
			return
		}
		select {
		case <-time.After(gpuCheckInterval):
		case <-a.container.Gone:
			return
		}
	}
}

// checkGPUs returns the container's GPUs, which the daemon compares with the order, and why they cannot be used, or "".
func (a *Attempts) checkGPUs() (devices []stats.Device, problem string) {
	wanted := os.Getenv(gpuCountVariable)
	if wanted == "" {
		return nil, ""
	}
	command := []string{a.root.Agent(), "gpus", wanted}
	if os.Getenv(rdmaVariable) != "" {
		command = append(command, "rdma")
	}
	var list bytes.Buffer
	problem = a.runCheck(command, &list)
	if err := json.Unmarshal(list.Bytes(), &devices); err != nil {
		return nil, cmp.Or(problem, "their list is unreadable: "+err.Error())
	}
	return devices, problem
}

// runCheck runs a command in the task's container, and returns why it failed, or "".
func (a *Attempts) runCheck(command []string, stdout io.Writer) string {
	check, err := a.container.Start(container.Order{Command: command})
	if err != nil {
		return err.Error()
	}
	defer check.Close()
	var stderr bytes.Buffer
	if exitCode, err := frames.Join(io.LimitReader(check, maxCheckOutputBytes), stdout, &stderr); err == nil && exitCode == 0 {
		return ""
	}
	return cmp.Or(strings.TrimPrefix(strings.TrimSpace(stderr.String()), "dekuper: "), "their check has failed")
}
