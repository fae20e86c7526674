package activity

import (
	"errors"
	"os"
	"testing"
	"time"
)

func TestFolderThatBecomesSymlinkDoesNotTakeOverItsTargetsEvents(t *testing.T) {
	root := t.TempDir()
	if err := os.Mkdir(root+"/data", 0o755); err != nil {
		t.Fatal(err)
	}
	w := Watch(Options{
		Roots: []string{root}, IsExcluded: func(string) bool { return false }, PrintedAt: time.Now, OnSave: func() {},
	}, nil)
	defer w.Stop()
	// The lock delays the events until the folder has been replaced.
	w.lock.Lock()
	err := errors.Join(os.Mkdir(root+"/out", 0o755), os.Remove(root+"/out"), os.Symlink("data", root+"/out"))
	w.lock.Unlock()
	w.Changes()
	if err := errors.Join(err, os.WriteFile(root+"/data/model", nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	if changed, _ := w.Changes(); !changed[root+"/data/model"] {
		t.Errorf("the changed paths are %v", changed)
	}
}
