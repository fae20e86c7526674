package userland

import (
	"os"
	"slices"
)

// nvidiaSampleFiles are the entries that NVIDIA's images ship in /workspace.
var nvidiaSampleFiles = []string{
	"README.md",
	"NVIDIA_Deep_Learning_Container_License.pdf",
	"license.txt",
	"docker-examples",
	"examples",
	"tutorials",
}

// removeSamples removes folder if it contains only NVIDIA's samples, which frees the path for the task's
// working folder.
func removeSamples(folder string) {
	if info, err := os.Lstat(folder); err != nil || !info.IsDir() {
		return
	}
	entries, _ := os.ReadDir(folder)
	isUserFile := func(entry os.DirEntry) bool { return !slices.Contains(nvidiaSampleFiles, entry.Name()) }
	isNvidiaMarker := func(entry os.DirEntry) bool { return entry.Name() == "docker-examples" }
	if slices.ContainsFunc(entries, isNvidiaMarker) && !slices.ContainsFunc(entries, isUserFile) {
		_ = os.RemoveAll(folder)
	}
}
