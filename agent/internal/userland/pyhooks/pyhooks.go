// Package pyhooks loads the agent's Python modules into the command's interpreters. One reports how each program has
// ended, and the other a torch that sees no GPU. Each is active only where its environment variable is set.
package pyhooks

import (
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dekuper.io/agent/internal/userland/torchcheck"
)

// ExitVariable is the environment variable that names the socket of package exits.
const ExitVariable = "DEKUPER_EXIT_REPORT"

var variables = []string{ExitVariable, torchcheck.Variable}

// The hooks are installed in the user's site-packages for this range of Python 3 versions.
const minPythonMinor, maxPythonMinor = 8, 16

// pathFile does nothing in a cached environment that is used without the hooks' folder.
const pathFile = `import os, sys; os.path.isdir(%[1]q) and (%[1]q in sys.path or sys.path.append(%[1]q), ` +
	`__import__("dekuper_exit_report"), __import__("dekuper_torch_check"))` + "\n"

//go:embed *.py
var pythonFiles embed.FS

func installDir(agent string) string { return filepath.Join(filepath.Dir(agent), "python-hooks") }

// Install writes the hooks to a folder next to the given agent executable.
func Install(agent string) error {
	// Remove any earlier copy, because an init container may run twice.
	if err := os.RemoveAll(installDir(agent)); err != nil {
		return err
	}
	return os.CopyFS(installDir(agent), pythonFiles)
}

// Offer arranges for the hooks to be loaded by Python interpreters started from this process, if any is active.
func Offer(agent string) {
	if !slices.ContainsFunc(variables, func(name string) bool { return os.Getenv(name) != "" }) {
		return
	}
	folder := installDir(agent)
	if path := filepath.SplitList(os.Getenv("PYTHONPATH")); !slices.Contains(path, folder) {
		_ = os.Setenv("PYTHONPATH", strings.Join(append(path, folder), ":"))
	}
	WritePathFiles(agent)
}

// WritePathFiles adds .pth files, which Python loads at start-up, because many commands overwrite PYTHONPATH. Call it
// when the container starts too, so that their folders in the home do not count as the command's work.
func WritePathFiles(agent string) {
	for _, site := range siteFolders() {
		file, text := filepath.Join(site, "dekuper-hooks.pth"), fmt.Sprintf(pathFile, installDir(agent))
		if written, _ := os.ReadFile(file); string(written) != text && os.MkdirAll(site, 0o755) == nil {
			_ = os.WriteFile(file, []byte(text), 0o644)
		}
	}
}

// siteFolders returns the user's site-packages, and that of the installer's environment, which may be isolated from it.
func siteFolders() (folders []string) {
	home, err := os.UserHomeDir()
	for minor := minPythonMinor; err == nil && minor <= maxPythonMinor; minor++ {
		folders = append(folders, filepath.Join(home, fmt.Sprintf(".local/lib/python3.%d/site-packages", minor)))
	}
	for _, programs := range filepath.SplitList(os.Getenv("PATH")) {
		if strings.HasSuffix(programs, "/.dekuper-install/env/python/bin") {
			found, _ := filepath.Glob(filepath.Join(programs, "../lib/python3.*/site-packages"))
			folders = append(folders, found...)
		}
	}
	return folders
}

// Suspend turns the hooks off for the programs that this process starts, until restore is called.
func Suspend() (restore func()) {
	values := map[string]string{}
	for _, name := range variables {
		if value := os.Getenv(name); value != "" {
			values[name] = value
			_ = os.Unsetenv(name)
		}
	}
	return func() {
		for name, value := range values {
			_ = os.Setenv(name, value)
		}
	}
}
