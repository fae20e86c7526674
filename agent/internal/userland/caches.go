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
	// keptCaches is the variable that names the caches which outlive the run.
	persistentCachesVariable = "DEKUPER_CACHES"
	// hubInputs is the variable that lists the inputs from Hugging Face, as JSON.
	hubInputsVariable = "DEKUPER_HUB_INPUTS"
)

// usualCaches are the caches' default places below the user's cache. Hugging Face keeps its token beside `hub`.
var defaultCachePaths = map[string]string{"pip": "pip", "uv": "uv", "huggingface": "huggingface/hub"}

func userCacheDir() string {
	return cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
}

// LinkCaches makes the default place of each kept cache lead into `kept`. It sets no variable for that, so an image or a
// script that has its own cache keeps it.
func LinkCaches(persistentDir string) {
	for name := range strings.FieldsSeq(os.Getenv(persistentCachesVariable)) {
		cachePath, isKnown := defaultCachePaths[name]
		if !isKnown {
			continue
		}
		cachePath, target := filepath.Join(userCacheDir(), cachePath), filepath.Join(persistentDir, name)
		if os.MkdirAll(filepath.Dir(cachePath), 0o755) != nil || os.MkdirAll(target, 0o755) != nil {
			continue
		}
		if info, err := os.Lstat(cachePath); err == nil && info.IsDir() {
			_ = os.Remove(cachePath) // Only an empty one goes.
		}
		_ = os.Symlink(target, cachePath)
		// uv would warn that it cannot link files across mounts.
		if current, _ := os.Readlink(cachePath); name == "uv" && current == target && os.Getenv("UV_LINK_MODE") == "" {
			_ = os.Setenv("UV_LINK_MODE", "copy")
		}
	}
}

// hubInput is a repository, or the part of it at Path, that lies at To below the inputs.
type hubInput struct{ Repository, Commit, Path, To string }

// LinkHubInputs enters the inputs from Hugging Face into that library's cache, as the newest version of their repositories.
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
		source, snapshot := filepath.Join(inputs, input.To), filepath.Join(folder, "snapshots", input.Commit, input.Path)
		_ = filepath.WalkDir(source, func(path string, entry fs.DirEntry, err error) error {
			link := snapshot + strings.TrimPrefix(path, source)
			if err == nil && !entry.IsDir() && os.MkdirAll(filepath.Dir(link), 0o755) == nil {
				_ = os.Symlink(path, link)
			}
			return nil
		})
		ref := filepath.Join(folder, "refs", "main")
		if current, _ := os.ReadFile(ref); string(current) != input.Commit && os.MkdirAll(filepath.Dir(ref), 0o755) == nil {
			_ = os.WriteFile(ref, []byte(input.Commit), 0o644)
		}
	}
}
