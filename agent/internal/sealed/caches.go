package sealed

import (
	"os"
	"path"
	"path/filepath"
	"slices"
)

// cacheMarkers are the entries by which a folder declares itself a cache or an installed environment.
var cacheMarkers = []string{"CACHEDIR.TAG", "pyvenv.cfg", "conda-meta"}

// packageFolders hold installed packages, wherever they are.
var packageFolders = []string{"__pycache__", "dist-packages", "node_modules", "site-packages"}

// unmarkedCaches are patterns for caches without a marker, relative to the home or temporary folder. A cache that is missing
// here is only saved needlessly.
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

// IsMadeByTools reports whether snapshots of the working folder leave out a folder of this name.
func IsToolFolder(name string) bool { return slices.Contains(madeByTools, name) }
