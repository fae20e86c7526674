package stats

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

// gpuCheckTimeout is generous, because a driver that is not yet loaded takes seconds to initialize each GPU.
const gpuCheckTimeout = time.Minute

// CheckGPUs lists the container's GPUs. It also returns an error if there are fewer than wanted, or if any is
// unhealthy. If nvidia-smi cannot start in the image, only the device files are checked. root is the folder
// that contains /dev.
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

// busyUtilizationPercent is the utilization at or above which a GPU counts as busy, even if its memory usage
// is low.
const busyUtilizationPercent = 50

// CheckGPUsIdle returns an error if an outside program is using one of the container's GPUs. Call it before
// the task starts. Up to idleMiB of memory may belong to the driver or a display.
//
// The check passes if nvidia-smi cannot start. Partitioned (MIG) GPUs are skipped, because their figures
// include other slices of the same GPU.
func CheckGPUsIdle(idleMiB int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), gpuCheckTimeout)
	defer cancel()
	// A container cannot list processes in other PID namespaces, but it can see how much GPU memory they use.
	rows, _ := runNvidiaSMI(ctx, queryOf("memory.used,utilization.gpu,mig.mode.current")...)
	for i, row := range strings.Split(rows, "\n") {
		cells := strings.Split(row, ",")
		if len(cells) != 3 || strings.TrimSpace(cells[2]) == "Enabled" {
			continue
		}
		used := number(cells[0])
		// Utilization alone proves nothing, because a newly loaded driver is busy scrubbing the memory.
		isComputing := used > idleMiB/4 && number(cells[1]) >= busyUtilizationPercent
		if used > idleMiB || isComputing {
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

// exitMissingLibrary is the exit code of the dynamic loader when it cannot find a shared library.
const exitMissingLibrary = 127
