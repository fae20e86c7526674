package sealed

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// crowdedHome is a home folder that may have 40 files.
type crowdedHome struct {
	t      *testing.T
	dir    string
	output *Folder
}

func newCrowdedHome(t *testing.T) crowdedHome {
	h := crowdedHome{t, t.TempDir(), NewOutput(t.TempDir(), t.TempDir())}
	h.output.AddPrivate(&Area{Name: "home", Dir: h.dir, Place: "/root", maxFiles: 40})
	if err := h.output.Restorer.RecordCommandStart(); err != nil {
		t.Fatal(err)
	}
	return h
}

// fill writes the given number of files into each folder.
func (h crowdedHome) fill(counts map[string]int) {
	for folder, count := range counts {
		err := os.MkdirAll(path.Join(h.dir, folder), 0o755)
		for number := range count {
			err = errors.Join(err, os.WriteFile(path.Join(h.dir, folder, fmt.Sprint(number)), []byte("x"), 0o644))
		}
		if err != nil {
			h.t.Fatal(err)
		}
	}
}

// expect compares the folders that a snapshot has, and those that it names as skipped.
func (h crowdedHome) expect(files int, kept, skipped string) {
	h.t.Helper()
	listed, err := h.output.private[0].Capturer.list(Wish{Ended: true})
	if err != nil {
		h.t.Fatal(err)
	}
	defer listed.close()
	var folders, omitted []string
	for _, folder := range listed.Folders {
		folders = append(folders, folder.Path)
	}
	for _, entry := range listed.Skipped {
		omitted = append(omitted, strings.TrimSuffix(entry.Path+":"+entry.Reason, ":"+tooManyFiles))
	}
	slices.Sort(folders)
	if len(listed.Files) != files || strings.Join(folders, " ") != kept || strings.Join(omitted, " ") != skipped {
		h.t.Errorf("got %d files in %q, without %q", len(listed.Files), folders, omitted)
	}
}

func TestAFolderWithTooManyFilesIsLeftOutAlone(t *testing.T) {
	classes := map[string]int{"lm/saves": 1}
	for number := range 30 {
		classes[fmt.Sprint("lm/data/", number)] = 2
	}
	for name, test := range map[string]struct {
		folders       map[string]int
		files         int
		kept, skipped string
	}{
		"beside a save":       {map[string]int{".cache/lm/data": 50, ".cache/lm/saves": 1}, 1, ".cache .cache/lm .cache/lm/saves", ".cache/lm/data"},
		"after a large save":  {map[string]int{"lm/checkpoint": 10, "lm/data": 50}, 10, "lm lm/checkpoint", "lm/data"},
		"beside a file":       {map[string]int{"lm": 1, "lm/data": 50}, 1, "lm", "lm/data"},
		"with small classes":  {classes, 1, "lm lm/saves", "lm/data"},
		"in equal shards":     {map[string]int{"lm/a": 12, "lm/b": 12, "lm/c": 12, "lm/d": 12, "lm/e": 12, "lm/saves": 1}, 1, "lm lm/saves", "lm/a lm/b lm/c lm/d lm/e"},
		"in large shards":     {map[string]int{"lm/a": 30, "lm/b": 30, "lm/c": 30, "lm/saves": 1}, 1, "lm lm/saves", "lm/a lm/b lm/c"},
		"with empty parents":  {map[string]int{"lm/data/train": 50, "lm/saves": 0}, 0, "lm lm/saves", "lm/data/train"},
		"in a hidden folder":  {map[string]int{".cache": 50, ".cache/lm": 1}, 1, ".cache", ".cache"},
		"at the top":          {map[string]int{".": 50, "saves": 1}, 1, "", "."},
		"that is not crowded": {map[string]int{"lm/data": 39, "lm/saves": 1}, 40, "lm lm/data lm/saves", ""},
	} {
		t.Run(name, func(t *testing.T) {
			home := newCrowdedHome(t)
			home.fill(test.folders)
			home.expect(test.files, test.kept, test.skipped)
		})
	}
}

func TestASaveThatFollowsACrowdedFolderIsKept(t *testing.T) {
	home := newCrowdedHome(t)
	home.fill(map[string]int{"lm/data": 50})
	home.expect(0, "", "lm/data")
	home.fill(map[string]int{"lm/saves": 2})
	home.expect(2, "lm lm/saves", "lm/data")
}

func TestARollbackLeavesASkippedFolderAlone(t *testing.T) {
	home := newCrowdedHome(t)
	home.fill(map[string]int{"lm/data/train": 2, "lm/saves": 1})
	if err := home.output.private[0].Restorer.removeNewerPrivate(&union{}, skippedPaths{"/root/lm/data": true}); err != nil {
		t.Fatal(err)
	}
	home.expect(2, "lm lm/data lm/data/train", "")
}
