package userland

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// pythonBeside is the folder of Dekuper's Python package, in the agent's image and in a task's container.
func pythonPackageDir(agent string) string { return filepath.Join(filepath.Dir(agent), "python") }

// ownPython returns that folder for this program, if it exists.
func bundledPythonDir() (folder string, exists bool) {
	agent, err := os.Executable()
	if err != nil {
		return "", false
	}
	_, err = os.Stat(filepath.Join(pythonPackageDir(agent), "dekuper"))
	return pythonPackageDir(agent), err == nil
}

// CopyPython puts the Python package beside a copy of this program.
func CopyPython(agent string) error {
	folder, exists := bundledPythonDir()
	if !exists || folder == pythonPackageDir(agent) {
		return nil
	}
	if err := os.RemoveAll(pythonPackageDir(agent)); err != nil { // Daemons up to 0.2.0 make an init container, which may run twice.
		return err
	}
	return os.CopyFS(pythonPackageDir(agent), os.DirFS(folder))
}

// offerPython lets every Python of the image import the package. The task's own folders come first.
func offerPython() {
	folder, exists := bundledPythonDir()
	if path := filepath.SplitList(os.Getenv("PYTHONPATH")); exists && !slices.Contains(path, folder) {
		_ = os.Setenv("PYTHONPATH", strings.Join(append(path, folder), ":"))
	}
}
