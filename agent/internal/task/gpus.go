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

// gpuCountVariable is the environment variable in which the daemon says how many GPUs the task's container
// must have.
const gpuCountVariable = "DEKUPER_GPUS"

// rdmaVariable is the environment variable that is set if the task's container must have an RDMA device.
const rdmaVariable = "DEKUPER_RDMA"

// gpuIdleMiBVariable is the environment variable that says how much memory may be in use on an idle GPU. If
// it is unset, the idle check is skipped.
const gpuIdleMiBVariable = "DEKUPER_GPU_IDLE_MIB"

const (
	gpuCheckInterval    = 5 * time.Second
	maxCheckOutputBytes = 16 << 10
)

// identifyGPUs records which GPUs the container has. The daemon may give the same to another pod, so this must
// come before any program of the image, which could name somebody else's.
func (a *Attempts) identifyGPUs() {
	if os.Getenv(gpuCountVariable) == "" {
		return
	}
	ids := a.container.GPUIDs()
	a.change(func(state *State) { state.GPUIDs = ids })
}

// becomeReady waits until the container has all the ordered GPUs and they are idle. It then reports the
// worker as ready.
func (a *Attempts) becomeReady() {
	for {
		devices, problem := a.checkGPUs()
		isInUse := false
		if idleMiB := os.Getenv(gpuIdleMiBVariable); problem == "" && idleMiB != "" {
			problem = a.runCheck([]string{a.root.Agent(), "gpus-idle", idleMiB}, io.Discard)
			isInUse = problem != ""
		}
		a.change(func(state *State) {
			state.Ready = problem == ""
			state.GPUProblem = problem
			state.IsGPUInUse = isInUse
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

// checkGPUs lists the container's GPUs, so that the daemon can compare them with what was ordered. If the
// GPUs are unusable, problem says why. Otherwise problem is empty.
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

// runCheck runs a command in the task's container. It returns an error message, or "" on success.
func (a *Attempts) runCheck(command []string, stdout io.Writer) string {
	check, err := a.container.Start(container.Order{Command: command})
	if err != nil {
		return err.Error()
	}
	defer check.Close()
	var stderr bytes.Buffer
	exitCode, err := frames.Join(io.LimitReader(check, maxCheckOutputBytes), stdout, &stderr)
	if err == nil && exitCode == 0 {
		return ""
	}
	return cmp.Or(strings.TrimPrefix(strings.TrimSpace(stderr.String()), "dekuper: "), "their check has failed")
}
