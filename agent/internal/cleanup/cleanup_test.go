package cleanup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func write(t *testing.T, root string, names ...string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
}

func filesIn(root string) (names []string) {
	_ = fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, _ error) error {
		if !entry.IsDir() {
			names = append(names, name)
		}
		return nil
	})
	return names
}

// awaitClock returns once files get times after the given one, since the kernel's clock for them is coarse.
func awaitClock(t *testing.T, at time.Time) {
	for dir := t.TempDir(); ; {
		write(t, dir, "probe")
		if info, _ := os.Stat(filepath.Join(dir, "probe")); changedAt(info).After(at) {
			return
		}
	}
}

var image = []string{"home/.profile", "usr/lib/module.py", "usr/lib/other.py", "volume/data"}

func aContainer(t *testing.T) (string, *Baseline) {
	root := t.TempDir()
	write(t, root, image...)
	baseline := NewBaseline(root, []string{filepath.Join(root, "home")}, []string{filepath.Join(root, "volume")})
	awaitClock(t, baseline.at)
	return root, baseline
}

func TestRestoreDeletesWhatWasAdded(t *testing.T) {
	root, baseline := aContainer(t)
	kept := []string{"usr/lib/__pycache__/module.pyc", "volume/new"}
	for range 2 {
		write(t, root, append(kept, "top", "work/deep/file", "home/.netrc", "home/locked/file")...)
		if err := errors.Join(os.Chmod(filepath.Join(root, "home/locked"), 0o500), baseline.Restore()); err != nil {
			t.Fatal(err)
		}
		if got, want := filesIn(root), slices.Sorted(slices.Values(append(kept, image...))); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestRestoreReportsWhatItCannotUndo(t *testing.T) {
	for name, change := range map[string]func(root string) error{
		"a changed file":        func(root string) error { return os.WriteFile(root+"/usr/lib/module.py", []byte("x"), 0) },
		"a changed dotfile":     func(root string) error { return os.WriteFile(root+"/home/.profile", []byte("x"), 0) },
		"an installed package":  func(root string) error { return os.WriteFile(root+"/usr/lib/new.py", nil, 0o644) },
		"a new folder":          func(root string) error { return os.Mkdir(root+"/usr/lib/new", 0o755) },
		"a deleted file":        func(root string) error { return os.Remove(root + "/usr/lib/other.py") },
		"a deleted dotfile":     func(root string) error { return os.Remove(root + "/home/.profile") },
		"a change of the modes": func(root string) error { return os.Chmod(root+"/usr/lib/module.py", 0o600) },
	} {
		root, baseline := aContainer(t)
		if err := change(root); err != nil {
			t.Fatal(err)
		}
		if err := baseline.Restore(); !errors.As(err, new(Spoiled)) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestRestoreInputs(t *testing.T) {
	dir := t.TempDir()
	want := []string{"data/set/rows", "src/train.py"}
	write(t, dir, want...)
	since := time.Now()
	awaitClock(t, since)
	restore := func() error {
		return RestoreInputs(dir, map[string]bool{"src": true, "src/train.py": true}, []string{"data/set"}, since)
	}
	write(t, dir, "model.pt", "src/generated.py", "data/beside", "runs/1/events")
	if err := restore(); err != nil || !slices.Equal(filesIn(dir), want) {
		t.Errorf("got %v and %v, want %v", err, filesIn(dir), want)
	}
	write(t, dir, "data/set/index")
	if err := restore(); !errors.As(err, new(Spoiled)) {
		t.Errorf("a changed download: got %v", err)
	}
}
