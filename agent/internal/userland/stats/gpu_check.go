package stats

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

// A driver that is not loaded yet takes seconds for each GPU.
const gpuCheckTimeout = time.Minute

// CheckGPUs lists the container's GPUs, and returns an error too if they are fewer than wanted, or not healthy. root is the folder
// under which /dev lies. An image in which nvidia-smi cannot start gets only its device files checked.
func CheckGPUs(root string, wanted int) ([]Device, error) {
	ctx, cancel := context.WithTimeout(context.Background(), gpuCheckTimeout)
	defer cancel()
	devices, err := listDevices(ctx)
	if errors.Is(err, errNvidiaSMIUnavailable) {
		devices, err = listDeviceFiles(root)
	} else if err == nil {
		err = checkHealth(ctx)
	}
	if err == nil && len(devices) < wanted {
		err = fmt.Errorf("it sees %d of %d GPUs", len(devices), wanted)
	}
	return devices, err
}

func checkHealth(ctx context.Context) error {
	faults, err := runNvidiaSMI(ctx, queryOf("ecc.errors.uncorrected.volatile.total")...)
	if err != nil {
		return err
	}
	for i, text := range strings.Split(faults, "\n") {
		if number(text) > 0 {
			return fmt.Errorf("GPU %d has %d uncorrected memory errors", i, number(text))
		}
		if strings.Contains(text, "requires reset") || strings.Contains(text, "is lost") {
			return fmt.Errorf("GPU %d reports %s", i, text)
		}
	}
	return nil
}

// A GPU under at least this load, in percent, is in use even by a program that takes little memory.
const busyUtilizationPercent = 50

// CheckGPUsIdle returns which GPU another program is using, before the container has run any. Up to idleMiB may belong to the
// driver or a display. It finds nothing where nvidia-smi cannot start, and skips MIG, whose figures cover the other slices too.
func CheckGPUsIdle(idleMiB int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), gpuCheckTimeout)
	defer cancel()
	// A container cannot list the processes of other PID namespaces, but it sees their memory.
	rows, _ := runNvidiaSMI(ctx, queryOf("memory.used,utilization.gpu,mig.mode.current")...)
	for i, row := range strings.Split(rows, "\n") {
		cells := strings.Split(row, ",")
		if len(cells) != 3 || strings.TrimSpace(cells[2]) == "Enabled" {
			continue
		}
		// Load alone proves nothing: a driver that has just been loaded scrubs the memory.
		if used := number(cells[0]); used > idleMiB || (used > idleMiB/4 && number(cells[1]) >= busyUtilizationPercent) {
			return fmt.Errorf("GPU %d has %d MiB in use outside Kubernetes", i, used)
		}
	}
	return nil
}

var errNvidiaSMIUnavailable = errors.New("nvidia-smi cannot start")

func runNvidiaSMI(ctx context.Context, args ...string) (string, error) {
	command := exec.CommandContext(ctx, "nvidia-smi", args...)
	command.WaitDelay = time.Second
	text, err := command.CombinedOutput()
	output := strings.TrimSpace(string(text))
	switch {
	case err == nil:
		return output, nil
	case ctx.Err() != nil:
		return "", errors.New("nvidia-smi does not answer")
	case command.ProcessState == nil || command.ProcessState.ExitCode() == exitMissingLibrary:
		return "", errNvidiaSMIUnavailable
	}
	first, _, _ := strings.Cut(output, "\n")
	return "", fmt.Errorf("nvidia-smi says: %s", first)
}

// Exit code of a loader that lacks a library.
const exitMissingLibrary = 127
