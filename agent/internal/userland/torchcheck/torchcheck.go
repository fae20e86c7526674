// Package torchcheck stops a command that would fall back to the CPU because PyTorch detects none of the
// pod's GPUs. A hook of package pyhooks runs inside the command's processes, and writes any fault to a
// report file.
package torchcheck

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Variable is the environment variable that holds the report file's path. The check runs only in processes
// where this variable is set.
const Variable = "DEKUPER_TORCH_CHECK"

// Fault explains why PyTorch sees no GPU. The zero value means that there is no fault.
type Fault struct {
	// Reason is the machine-readable code that is reported to the daemon.
	Reason string
	// Message is the explanation that is written to the task's log.
	Message string
}

var knownReasons = []string{"no-gpu", "no-gpu-cpu-build", "no-gpu-old-driver"}

// HasRealGPUs reports whether a container has GPUs that CUDA can use. A real GPU is a character device,
// whereas a simulated GPU is a regular file.
func HasRealGPUs(root string) bool {
	devices, _ := filepath.Glob(filepath.Join(root, "dev", "nvidia[0-9]*"))
	devices = append(devices, filepath.Join(root, "dev", "dxg")) // WSL has one file for all cards.
	return slices.ContainsFunc(devices, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.Mode()&os.ModeCharDevice != 0
	})
}

// Read parses the report file. It returns the zero Fault if the file is missing or invalid.
func Read(report string) Fault {
	file, err := os.Open(report)
	if err != nil {
		return Fault{}
	}
	defer file.Close()
	text := make([]byte, 2048)
	length, _ := file.Read(text)
	reason, message, _ := strings.Cut(string(text[:length]), " ")
	if !slices.Contains(knownReasons, reason) {
		return Fault{}
	}
	return Fault{reason, message}
}
