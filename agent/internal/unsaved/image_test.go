package unsaved

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"dekuper.io/agent/internal/paths"
)

func TestASearchSkipsOnlyThePartsOfAnImageBelowWhichNothingWasWritten(t *testing.T) {
	mount := func(kind, folder, options string) {
		if syscall.Mount(kind, folder, kind, 0, options) != nil {
			t.Skip("needs root and " + kind)
		}
		t.Cleanup(func() { _ = syscall.Unmount(folder, syscall.MNT_DETACH) })
	}
	layers, root := t.TempDir(), t.TempDir()
	lower := rootWith(t, "/data/set/rows /opt/app/runs/old /srv/app/volume/old")
	mount("tmpfs", layers, "")
	// The kernel dates files by a coarse clock.
	for newest := time.Now(); ; time.Sleep(time.Millisecond) {
		if info, err := os.Stat(layers); err != nil || info.ModTime().After(newest) {
			break
		}
		_ = errors.Join(os.Mkdir(layers+"/tick", 0o755), os.Remove(layers+"/tick"))
	}
	_ = errors.Join(os.Mkdir(layers+"/upper", 0o755), os.Mkdir(layers+"/work", 0o755))
	mount("overlay", root, "lowerdir="+lower+",upperdir="+layers+"/upper,workdir="+layers+"/work")
	mount("tmpfs", root+"/srv/app/volume", "")
	if err := errors.Join(os.WriteFile(root+"/opt/app/runs/model", []byte("x"), 0o644), os.WriteFile(root+"/srv/app/volume/model", []byte("x"), 0o644)); err != nil {
		t.Fatal(err)
	}
	if info, _ := os.Stat(root + "/data"); !imageAt(root).isUntouched(root+"/data", fs.FileInfoToDirEntry(info)) {
		t.Error("the dataset is searched")
	}
	t.Chdir(root + "/opt")
	var found []string
	for _, finding := range Find(paths.Root(root), Search{Since: imageAt(root).writableSince.Add(-time.Nanosecond), HasEnded: true}, 0) {
		found = append(found, strings.TrimPrefix(finding.Path, root))
	}
	if got := strings.Join(found, " "); got != "/opt/app/runs/model /srv/app/volume/model" {
		t.Errorf("found %s", got)
	}
}
