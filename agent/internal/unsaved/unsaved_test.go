package unsaved

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/sealed"
)

func rootWith(t *testing.T, files string) string {
	root := t.TempDir()
	for file := range strings.FieldsSeq(files) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(root+file), 0o755), os.WriteFile(root+file, []byte("x"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// findAmong creates small files, and returns what is reported of them while the command runs and after its end.
func findAmong(t *testing.T, start, files string) (reports []string) {
	root := rootWith(t, files)
	t.Chdir(root + start)
	for _, hasEnded := range []bool{false, true} {
		search := Search{Since: time.Now().Add(-time.Hour), Private: []string{root + "/tmp"}, HasEnded: hasEnded}
		var found []string
		for _, finding := range Find(paths.Root(root), search, 4) {
			found = append(found, strings.TrimPrefix(finding.Path, root)+" "+finding.Size())
		}
		reports = append(reports, strings.Join(found, ", "))
	}
	return reports
}

func TestSmallFilesAreReportedWhereverResultsMayLie(t *testing.T) {
	const files = "/experiments/7/a /experiments/7/b /input/a/.cache/model /metrics.txt /usr/src/app/out/file /var/results/file"
	for _, got := range findAmong(t, "/usr/src/app", files) {
		if got != "/experiments/7 2 B, /input/a/.cache/model 1 B, /metrics.txt 1 B, /usr/src/app/out/file 1 B, /var/results/file 1 B" {
			t.Errorf("found %s", got)
		}
	}
}

func TestSmallFilesOfProgramsAndSavedFilesAreNotReported(t *testing.T) {
	const files = `/input/model /input/.cache/pip/file /input/.cache/models--a--b/blobs/file /input/.git/index /output/model /tmp/file /var/tmp/file /var/log/dpkg.log /etc/ld.so.cache
		/usr/lib/file /dev/shm/file /run/file /.history /app/.hidden/file /app/__pycache__/a.pyc /app/data.lock /app/server.pid
		/opt/conda/conda-meta/history /opt/conda/bin/tool /opt/lib/site-packages/a.py /cache/CACHEDIR.TAG /cache/file`
	for _, got := range findAmong(t, "/input", files) {
		if got != "" {
			t.Errorf("found %s", got)
		}
	}
}

func TestWritesToAVolumeAreNamedOnlyAtAWorkerWhoseCopyIsNotSaved(t *testing.T) {
	root := t.TempDir()
	t.Setenv("DEKUPER_VOLUMES", "/data")
	if err := errors.Join(os.Mkdir(root+"/data", 0o755), os.WriteFile(root+"/data/rank1.pt", []byte("x"), 0o644)); err != nil {
		t.Fatal(err)
	}
	t.Chdir(root)
	search := Search{Since: time.Now().Add(-time.Hour), HasEnded: true}
	if found := Find(paths.Root(root), search, 4); len(found) != 0 {
		t.Errorf("the first worker found %v", found)
	}
	search.InVolumes = true
	if found := Find(paths.Root(root), search, 4); len(found) != 1 || found[0].Omitted != "other-worker" {
		t.Errorf("another worker found %v", found)
	}
}

func TestOnlyTheProgramFoldersOfUsrBelongToTheSystem(t *testing.T) {
	const files = `/input/train.py /usr/src/app/model /usr/bin/a /usr/libexec/a /usr/share/a /usr/include/a /usr/local/bin/a
		/usr/local/lib/a /usr/local/share/a /usr/local/cuda-13.0/a /usr/src/linux-headers/a /var/app/lib/model`
	for _, got := range findAmong(t, "/input", files) {
		if got != "/usr/src/app/model 1 B, /var/app/lib/model 1 B" {
			t.Errorf("found %s", got)
		}
	}
}

func TestASearchThatIsOutOfTimeEntersChangedAndKnownFoldersAndNamesTheRest(t *testing.T) {
	root := rootWith(t, "/results/part /opt/known/part /srv/unknown/part")
	if err := errors.Join(os.Chtimes(root+"/opt", time.Time{}, time.Unix(1, 0)), os.Chtimes(root+"/srv", time.Time{}, time.Unix(1, 0))); err != nil {
		t.Fatal(err)
	}
	search := Search{Since: time.Now().Add(-time.Hour), HasEnded: true, Known: []string{root + "/opt/known"}}
	var found []string
	for _, finding := range (&finder{Search: search, root: paths.Root(root), deadline: time.Now().Add(time.Hour)}).find() {
		found = append(found, strings.TrimPrefix(finding.Path, root)+finding.Omitted)
	}
	if !slices.Equal(found, []string{"/opt/known/part", "/results/part", "/srv" + sealed.StrayIsUnsearched}) {
		t.Errorf("found %s", found)
	}
}

func TestLogsAndCachesInAVolumeAreNoWorkOfAnotherWorker(t *testing.T) {
	root := rootWith(t, `/data/part-1 /data/rank1.log /data/a.lock /data/tb/events.out.tfevents.1.worker-1 /data/.cache/a
		/data/set/cache-0123456789abcdef.arrow /data/triton/a/kernel /data/wandb/run-1/a`)
	t.Setenv("DEKUPER_VOLUMES", "/data")
	t.Chdir(root)
	found := Find(paths.Root(root), Search{Since: time.Now().Add(-time.Hour), HasEnded: true, InVolumes: true}, 4)
	if len(found) != 1 || !slices.Equal(found[0].Files, []string{root + "/data/part-1"}) {
		t.Errorf("found %v", found)
	}
	if keys := VolumeKeys(paths.Root(root)); len(keys) != 8 || !slices.Contains(keys, sealed.PathKey("/data/part-1")) {
		t.Errorf("the keys are %v", keys)
	}
}

func TestAModelAmongInstalledProgramsComesBackButNothingThatAnInstallerWrote(t *testing.T) {
	const packages = "/opt/conda/lib/python3.12/site-packages"
	root := rootWith(t, "/input/train.py /opt/conda/conda-meta/history /usr/share/app/out/config.json /usr/share/fonts/cache")
	write := func(path, text string) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(root+path), 0o755), os.WriteFile(root+path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	for file := range strings.FieldsSeq(`/usr/share/app/out/weights/part /usr/share/apt/data /usr/local/lib/libbuilt.so.1
		/var/tmp/scratch /opt/conda/pkgs/download.conda ` + packages + "/kit/runs/model.pt " + packages + "/kit/vocabulary.bin") {
		write(file, strings.Repeat("x", MinReportedBytes))
	}
	write(packages+"/kit-1.dist-info/RECORD", "kit/vocabulary.bin,sha256=x,1\nkit-1.dist-info/RECORD,,\n")
	if err := os.Chtimes(root+"/usr/share/apt/data", time.Time{}, time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	t.Chdir(root + "/input")
	var found []string
	for _, finding := range Find(paths.Root(root), Search{Since: time.Now().Add(-time.Hour), HasEnded: true}, 0) {
		found = append(found, finding.Files...)
	}
	slices.Sort(found)
	wanted := packages + "/kit/runs/model.pt /usr/share/app/out/config.json /usr/share/app/out/weights/part"
	if got := strings.ReplaceAll(strings.Join(found, " "), root, ""); got != wanted {
		t.Errorf("found %s", got)
	}
}
