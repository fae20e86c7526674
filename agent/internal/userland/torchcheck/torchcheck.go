// Package torchcheck stops a command that would fall back to the CPU because PyTorch detects none of the
// pod's GPUs. The Python files in this package run inside the command's processes, and write any fault to a
// report file.
package torchcheck

import (
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Variable is the environment variable that holds the report file's path. The check runs only in processes
// where this variable is set.
const Variable = "DEKUPER_TORCH_CHECK"

// The check is installed in the user's site-packages for this range of Python 3 versions.
const minPythonMinor, maxPythonMinor = 8, 16

//go:embed *.py
var pythonFiles embed.FS

// Fault explains why PyTorch sees no GPU. The zero value means that there is no fault.
type Fault struct {
	// Reason is the machine-readable code that is reported to the daemon.
	Reason string
	// Message is the explanation that is written to the task's log.
	Message string
}

var knownReasons = []string{"no-gpu", "no-gpu-cpu-build", "no-gpu-old-driver"}

func installDir(agent string) string { return filepath.Join(filepath.Dir(agent), "torch-check") }

// Install writes the check's Python files to a folder next to the given agent executable.
func Install(agent string) error {
	// Remove any earlier copy, because an init container may run twice.
	if err := os.RemoveAll(installDir(agent)); err != nil {
		return err
	}
	return os.CopyFS(installDir(agent), pythonFiles)
}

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

// Offer arranges for the check to be loaded by Python interpreters started from this process. It does nothing
// unless Variable is set.
func Offer(agent string) {
	if os.Getenv(Variable) == "" {
		return
	}
	folder := installDir(agent)
	if path := filepath.SplitList(os.Getenv("PYTHONPATH")); !slices.Contains(path, folder) {
		_ = os.Setenv("PYTHONPATH", strings.Join(append(path, folder), ":"))
	}
	// Many commands overwrite PYTHONPATH, so also add a .pth file to the user's site-packages. Python loads
	// this file at start-up, except in an isolated virtual environment.
	home, err := os.UserHomeDir()
	for minor := minPythonMinor; err == nil && minor <= maxPythonMinor; minor++ {
		site := filepath.Join(home, fmt.Sprintf(".local/lib/python3.%d/site-packages", minor))
		if err = os.MkdirAll(site, 0o755); err == nil {
			err = os.WriteFile(
				filepath.Join(site, "dekuper-torch-check.pth"),
				[]byte(folder+"\nimport dekuper_torch_check\n"),
				0o644,
			)
		}
	}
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
