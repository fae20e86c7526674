package userland

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// pythonPackageDir returns the folder of Dekuper's Python package, which is next to the agent's executable.
func pythonPackageDir(agent string) string { return filepath.Join(filepath.Dir(agent), "python") }

// bundledPythonDir returns the folder of the Python package next to the running executable, and whether it
// exists.
func bundledPythonDir() (folder string, exists bool) {
	agent, err := os.Executable()
	if err != nil {
		return "", false
	}
	_, err = os.Stat(filepath.Join(pythonPackageDir(agent), "dekuper"))
	return pythonPackageDir(agent), err == nil
}

// CopyPython copies Dekuper's Python package into the folder that holds agent, a copy of the agent's
// executable.
func CopyPython(agent string) error {
	folder, exists := bundledPythonDir()
	if !exists || folder == pythonPackageDir(agent) {
		return nil
	}
	// Kubernetes may run a postStart hook twice, and os.CopyFS overwrites no file.
	if err := os.RemoveAll(pythonPackageDir(agent)); err != nil {
		return err
	}
	return os.CopyFS(pythonPackageDir(agent), os.DirFS(folder))
}

// offerPython appends Dekuper's Python package to PYTHONPATH, after the task's own folders.
func offerPython() {
	folder, exists := bundledPythonDir()
	if path := filepath.SplitList(os.Getenv("PYTHONPATH")); exists && !slices.Contains(path, folder) {
		_ = os.Setenv("PYTHONPATH", strings.Join(append(path, folder), ":"))
	}
}
