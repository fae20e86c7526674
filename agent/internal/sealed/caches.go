package sealed

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// cacheMarkers are the file names that identify their folder as a cache or an installed environment.
var cacheMarkers = []string{"CACHEDIR.TAG", "pyvenv.cfg", "conda-meta"}

// packageFolders are the names of folders that hold installed packages, at any depth.
var packageFolders = []string{"__pycache__", "dist-packages", "node_modules", "site-packages"}

// unmarkedCaches lists well-known caches that have no marker file, as patterns relative to the home or
// temporary folder. A cache that is missing from this list only makes snapshots larger.
var unmarkedCaches = []string{
	".cache/dekuper", ".cache/go-build", ".cache/matplotlib", ".cache/pip", ".cache/pypoetry", ".cache/rattler",
	".cache/huggingface/datasets", ".cache/huggingface/hub", ".cache/huggingface/modules", ".cache/huggingface/xet",
	".cache/torch/hub", ".cache/torch/kernels", ".cache/torch_extensions", ".cache/wandb",
	".cargo", ".conda", ".local/bin", ".local/share/uv", ".npm", ".nv", ".rustup", ".triton", ".vscode-server",
	"node-compile-cache", "torchelastic_*", "torchinductor_*",
}

// IsCache reports whether the folder `name` below `top` holds only what can be downloaded or built again.
func IsCache(top, name string) bool {
	matches := func(pattern string) bool {
		isMatch, _ := path.Match(pattern, name)
		return isMatch
	}
	contains := func(marker string) bool {
		_, err := os.Lstat(filepath.Join(top, name, marker))
		return err == nil
	}
	return slices.Contains(packageFolders, path.Base(name)) ||
		slices.ContainsFunc(unmarkedCaches, matches) || slices.ContainsFunc(cacheMarkers, contains)
}

// IsCacheAnywhere is IsCache for an absolute path outside the home folder. It also knows a Hugging Face download
// that `cache_dir` has put there.
func IsCacheAnywhere(folder string) bool {
	top, name := filepath.Split(folder)
	if above, below, found := strings.Cut(folder, "/.cache/"); found && IsCache(above, ".cache/"+below) {
		return true
	}
	blobs, _ := os.Lstat(filepath.Join(folder, "blobs"))
	return IsCache(top, name) || blobs != nil && strings.Contains(name, "s--")
}

// IsToolFolder reports whether name is a folder that tools generate, such as .git or .venv. Snapshots of the
// working folder exclude those.
func IsToolFolder(name string) bool { return slices.Contains(madeByTools, name) }
