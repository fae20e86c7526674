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
