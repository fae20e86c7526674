package sealed

import (
	"errors"
	"fmt"
	"os"
	"testing"
)

func TestHomeSubfolderWithTooManyFilesIsSkippedAndReported(t *testing.T) {
	home, output := t.TempDir(), NewOutput(t.TempDir(), t.TempDir())
	output.AddPrivate(&Area{Name: "home", Dir: home, Place: "/root", maxFiles: 3})
	err := errors.Join(output.Restorer.RecordCommandStart(), os.MkdirAll(home+"/.cache/data/train", 0o755), os.Mkdir(home+"/.cache/run", 0o755))
	for _, name := range []string{"data/labels", "data/train/1", "data/train/2", "data/train/3", "run/model"} {
		err = errors.Join(err, os.WriteFile(home+"/.cache/"+name, []byte("x"), 0o644))
	}
	listed, failure := output.private[0].Capturer.list(Wish{})
	if err := errors.Join(err, failure); err != nil {
		t.Fatal(err)
	}
	defer listed.close()
	if got := fmt.Sprint(len(listed.Files), listed.Skipped); got != "1 [{.cache/data too-many-files}]" {
		t.Errorf("listed %s", got)
	}
}
