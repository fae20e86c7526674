package stats

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// A driver that is not loaded yet takes seconds for each GPU.
const gpuCheckWithin = time.Minute

// CheckGPUs returns why the container lacks some of the wanted GPUs, or why they are not healthy. root is the folder under which
// /dev lies. An image in which nvidia-smi cannot start gets only its device files checked.
func CheckGPUs(root string, wanted int) error {
	ctx, cancel := context.WithTimeout(context.Background(), gpuCheckWithin)
	defer cancel()
	list, err := askDriver(ctx, "-L")
	if errors.Is(err, errNoDriverTool) {
		return checkDevices(root, wanted)
	}
	if err != nil {
		return err
	}
	count := strings.Count(list, "(UUID: MIG-")
	if count == 0 {
		count = strings.Count(list, "(UUID: GPU-")
	}
	if count < wanted {
		return tooFew(count, wanted)
	}
	faults, err := askDriver(ctx, "--query-gpu=ecc.errors.uncorrected.volatile.total", "--format=csv,noheader,nounits")
	if err != nil {
		return err
	}
	for at, text := range strings.Split(faults, "\n") {
		if number(text) > 0 {
			return fmt.Errorf("GPU %d has %d uncorrected memory errors", at, number(text))
		}
		if strings.Contains(text, "requires reset") || strings.Contains(text, "is lost") {
			return fmt.Errorf("GPU %d reports %s", at, text)
		}
	}
	return nil
}

// A GPU under at least this load, in percent, is in use even by a program that takes little memory.
const busyLoad = 50

// CheckGPUsIdle returns which GPU another program is using, before the container has run any. Up to idleMiB may belong to the
// driver or a display. It finds nothing where nvidia-smi cannot start, and skips MIG, whose figures cover the other slices too.
func CheckGPUsIdle(idleMiB int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), gpuCheckWithin)
	defer cancel()
	// A container cannot list the processes of other PID namespaces, but it sees their memory.
	rows, _ := askDriver(ctx, "--query-gpu=memory.used,utilization.gpu,mig.mode.current", "--format=csv,noheader,nounits")
	for at, row := range strings.Split(rows, "\n") {
		cells := strings.Split(row, ",")
		if len(cells) != 3 || strings.TrimSpace(cells[2]) == "Enabled" {
			continue
		}
		// Load alone proves nothing: a driver that has just been loaded scrubs the memory.
		if used := number(cells[0]); used > idleMiB || (used > idleMiB/4 && number(cells[1]) >= busyLoad) {
			return fmt.Errorf("GPU %d has %d MiB in use outside Kubernetes", at, used)
		}
	}
	return nil
}

var errNoDriverTool = errors.New("nvidia-smi cannot start")

func askDriver(ctx context.Context, words ...string) (string, error) {
	command := exec.CommandContext(ctx, "nvidia-smi", words...)
	command.WaitDelay = time.Second
	text, err := command.CombinedOutput()
	said := strings.TrimSpace(string(text))
	switch {
	case err == nil:
		return said, nil
	case ctx.Err() != nil:
		return "", errors.New("nvidia-smi does not answer")
	case command.ProcessState == nil || command.ProcessState.ExitCode() == exitNoLibrary:
		return "", errNoDriverTool
	}
	first, _, _ := strings.Cut(said, "\n")
	return "", fmt.Errorf("nvidia-smi says: %s", first)
}

// Exit code of a loader that lacks a library.
const exitNoLibrary = 127

func checkDevices(root string, wanted int) error {
	devices, _ := filepath.Glob(filepath.Join(root, "dev", "nvidia[0-9]*"))
	for _, path := range devices {
		device, err := os.Open(path)
		if err != nil {
			return err
		}
		device.Close()
	}
	// Slices of one GPU share its device file, and each has two of these.
	sliceFiles, _ := filepath.Glob(filepath.Join(root, "dev", "nvidia-caps", "*"))
	if count := max(len(devices), len(sliceFiles)/2); count < wanted {
		return tooFew(count, wanted)
	}
	return nil
}

func tooFew(count, wanted int) error {
	return fmt.Errorf("it sees %d of %d GPUs", count, wanted)
}
