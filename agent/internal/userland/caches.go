package userland

import (
	"cmp"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

const (
	// persistentCachesVariable is the environment variable that lists the caches that outlive the run.
	persistentCachesVariable = "DEKUPER_CACHES"
	// hubInputsVariable is the variable that lists the inputs from Hugging Face, as JSON.
	hubInputsVariable = "DEKUPER_HUB_INPUTS"
)

// defaultCachePaths maps each tool to its cache path, relative to the user's cache folder. The Hugging Face
// entry covers only the `hub` subfolder, because the parent folder holds the user's token.
var defaultCachePaths = map[string]string{"pip": "pip", "uv": "uv", "huggingface": "huggingface/hub"}

func userCacheDir() string {
	return cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
}

// LinkCaches replaces the default location of each persistent cache with a symlink into persistentDir. Unlike
// environment variables, symlinks do not override a cache location that an image or script has configured.
func LinkCaches(persistentDir string) {
	for name := range strings.FieldsSeq(os.Getenv(persistentCachesVariable)) {
		cachePath, isKnown := defaultCachePaths[name]
		if !isKnown {
			continue
		}
		cachePath = filepath.Join(userCacheDir(), cachePath)
		target := filepath.Join(persistentDir, name)
		if os.MkdirAll(filepath.Dir(cachePath), 0o755) != nil || os.MkdirAll(target, 0o755) != nil {
			continue
		}
		if info, err := os.Lstat(cachePath); err == nil && info.IsDir() {
			// Remove succeeds only for an empty folder, so a cache that came with the image is kept.
			_ = os.Remove(cachePath)
		}
		_ = os.Symlink(target, cachePath)
		// Tell uv to copy files. Otherwise uv warns that it cannot create hard links, because the cache is on
		// a different mount.
		if current, _ := os.Readlink(cachePath); name == "uv" && current == target && os.Getenv("UV_LINK_MODE") == "" {
			_ = os.Setenv("UV_LINK_MODE", "copy")
		}
	}
}

// hubInput is an input from the Hugging Face Hub. Path selects a part of the repository. To is the
// destination within the input folder.
type hubInput struct{ Repository, Commit, Path, To string }

// LinkHubInputs symlinks the task's Hugging Face inputs into the huggingface_hub cache. Each input appears in
// the cache as the latest revision of its repository.
func LinkHubInputs(inputs string) {
	var all []hubInput
	if json.Unmarshal([]byte(os.Getenv(hubInputsVariable)), &all) != nil {
		return
	}
	home := cmp.Or(os.Getenv("HF_HOME"), filepath.Join(userCacheDir(), "huggingface"))
	cache := cmp.Or(os.Getenv("HF_HUB_CACHE"), os.Getenv("HUGGINGFACE_HUB_CACHE"), filepath.Join(home, "hub"))
	for _, input := range all {
		name := input.Repository
		if !strings.HasPrefix(name, "datasets/") {
			name = "models/" + name
		}
		folder := filepath.Join(cache, strings.ReplaceAll(name, "/", "--"))
		source := filepath.Join(inputs, input.To)
		snapshot := filepath.Join(folder, "snapshots", input.Commit, input.Path)
		_ = filepath.WalkDir(source, func(path string, entry fs.DirEntry, err error) error {
			link := snapshot + strings.TrimPrefix(path, source)
			if err == nil && !entry.IsDir() && os.MkdirAll(filepath.Dir(link), 0o755) == nil {
				_ = os.Symlink(path, link)
			}
			return nil
		})
		ref := filepath.Join(folder, "refs", "main")
		if current, _ := os.ReadFile(ref); string(current) != input.Commit &&
			os.MkdirAll(filepath.Dir(ref), 0o755) == nil {
			_ = os.WriteFile(ref, []byte(input.Commit), 0o644)
		}
	}
}
