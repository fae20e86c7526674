package unsaved

import (
	"errors"
	"os"
	"testing"
	"time"

	"dekuper.io/agent/internal/paths"
)

func TestSmallFileIsReportedOnlyInStartingFolder(t *testing.T) {
	root := t.TempDir()
	for _, folder := range []string{"/app/out", "/app/.hidden", "/app/__pycache__", "/var"} {
		if err := errors.Join(os.MkdirAll(root+folder, 0o755), os.WriteFile(root+folder+"/file", []byte("x"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(root + "/app")
	for _, hasEnded := range []bool{false, true} {
		places := Find(paths.Root(root), Search{Since: time.Now().Add(-time.Hour), HasEnded: hasEnded}, 4)
		if len(places) != 1 || places[0].Path != root+"/app/out/file" {
			t.Errorf("found %v", places)
		}
	}
}
