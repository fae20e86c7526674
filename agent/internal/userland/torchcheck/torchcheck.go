// Package torchcheck ends a command that would compute on the CPU because its torch sees none of the pod's GPUs. The Python files
// beside this one run in the command's own processes, and report through a file.
package torchcheck

import (
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Variable names the file for the report. Only a process that has it checks its torch.
const Variable = "DEKUPER_TORCH_CHECK"

// The versions of Python 3 whose user folders get the check.
const minPythonMinor, maxPythonMinor = 8, 16

//go:embed *.py
var pythonFiles embed.FS

// Fault is why torch sees no GPU.
type Fault struct {
	Reason string // For the daemon. Empty: there is no fault.
	Message  string // For the log.
}

var knownReasons = []string{"no-gpu", "no-gpu-cpu-build", "no-gpu-old-driver"}

func installDir(agent string) string { return filepath.Join(filepath.Dir(agent), "torch-check") }

// Install puts the Python files beside a copy of the agent.
func Install(agent string) error {
	if err := os.RemoveAll(installDir(agent)); err != nil { // An init container may run twice.
		return err
	}
	return os.CopyFS(installDir(agent), pythonFiles)
}

// HasRealGPUs tells whether a container has GPUs that CUDA can use. A simulated one is a plain file.
func HasRealGPUs(root string) bool {
	devices, _ := filepath.Glob(filepath.Join(root, "dev", "nvidia[0-9]*"))
	devices = append(devices, filepath.Join(root, "dev", "dxg")) // WSL has one file for all cards.
	return slices.ContainsFunc(devices, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.Mode()&os.ModeCharDevice != 0
	})
}

// Offer makes the Pythons that this process starts load the check, if it has the Variable.
func Offer(agent string) {
	if os.Getenv(Variable) == "" {
		return
	}
	folder := installDir(agent)
	if path := filepath.SplitList(os.Getenv("PYTHONPATH")); !slices.Contains(path, folder) {
		_ = os.Setenv("PYTHONPATH", strings.Join(append(path, folder), ":"))
	}
	// Many commands replace PYTHONPATH. Python also reads the user's folder, except in a virtual environment without the system's packages.
	home, err := os.UserHomeDir()
	for minor := minPythonMinor; err == nil && minor <= maxPythonMinor; minor++ {
		site := filepath.Join(home, fmt.Sprintf(".local/lib/python3.%d/site-packages", minor))
		if err = os.MkdirAll(site, 0o755); err == nil {
			err = os.WriteFile(filepath.Join(site, "dekuper-torch-check.pth"), []byte(folder+"\nimport dekuper_torch_check\n"), 0o644)
		}
	}
}

// Read returns the fault in a report, if there is one.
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
