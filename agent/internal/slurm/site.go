package slurm

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"dekuper.io/agent/internal/paths"
)

// siteVariables name the shared folders that most clusters give each user. The plan has the same list, in
// packages/project/src/slurm/site-folders.ts.
var siteVariables = []string{"SCRATCH", "WORK"}

// provideSiteFolders points each of those that the task has not set at a folder in /output, which is saved, and which
// srun copies to the other nodes. The function that it returns removes the folders that are still empty, so that a job
// which never uses them finds none in its result.
func provideSiteFolders(root paths.Root) (removeEmpty func()) {
	var folders []string
	for _, name := range siteVariables {
		if os.Getenv(name) == "" {
			folder := filepath.Join(root.Output(), strings.ToLower(name))
			// If this fails, so does the script's first write there, and with a better message.
			_ = os.MkdirAll(folder, 0o755)
			_ = os.Setenv(name, folder)
			folders = append(folders, folder)
		}
	}
	return func() {
		for _, folder := range folders {
			_ = syscall.Rmdir(folder)
		}
	}
}
