package inventory

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func write(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for path, text := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, path), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// writeAfter returns a time that is after all earlier files, and before these.
func writeAfter(t *testing.T, root string, files map[string]string) time.Time {
	t.Helper()
	since := time.Now()
	for write(t, root, map[string]string{"clock": ""}); !isNewer(filepath.Join(root, "clock"), since); {
		write(t, root, map[string]string{"clock": "."})
	}
	write(t, root, files)
	return since
}

func TestTakeListsWhatPythonImportsAndWhatTheRunAdded(t *testing.T) {
	root := t.TempDir()
	write(t, root, map[string]string{
		"image/torch-2.6.0+cu124.dist-info/INSTALLER": "pip\n",
		"image/numpy-1.26.0.dist-info/INSTALLER":      "pip\n",
		"image/old_tool-1.0-py3.12.egg-info/PKG-INFO": "",
		"conda-meta/zlib-1.3-h0_1.json":               "{}",
	})
	since := writeAfter(t, root, map[string]string{
		"env/numpy-2.1.0.dist-info/INSTALLER":         "uv",
		"env/SciPy-1.14.0.dist-info/INSTALLER":        "conda\n",
		"env/lab.kit-0.1.dist-info/direct_url.json":   `{"url": "https://ada:secret@example.org/kit.git", "vcs_info": {"vcs": "git", "commit_id": "abc"}}`,
		"env/signed-1.dist-info/direct_url.json":      `{"url": "https://example.org/signed.whl?sig=secret"}`,
		"conda-meta/scipy-1.14.0-py312_0.json":        "{}",
		"conda-meta/libgcc-ng-14.1.0-h69a702a_1.json": "{}",
	})
	if err := syscall.Mkfifo(filepath.Join(root, "env/numpy-2.1.0.dist-info/direct_url.json"), 0o644); err != nil {
		t.Fatal(err)
	}
	path := []string{"", filepath.Join(root, "env"), filepath.Join(root, "gone"), filepath.Join(root, "image")}
	want := []Package{
		{Name: "lab-kit", Version: "0.1", Manager: "pip", IsAdded: true, URL: "git+https://example.org/kit.git@abc"},
		{Name: "numpy", Version: "2.1.0", Manager: "pip", IsAdded: true},
		{Name: "old-tool", Version: "1.0", Manager: "pip"},
		{Name: "scipy", Version: "1.14.0", Manager: "conda", IsAdded: true},
		{Name: "signed", Version: "1", Manager: "pip", IsAdded: true, URL: "https://example.org/signed.whl"},
		{Name: "torch", Version: "2.6.0+cu124", Manager: "pip"},
		{Name: "libgcc-ng", Version: "14.1.0", Manager: "conda", IsAdded: true},
	}
	if got := Take(Python{Prefix: root, Path: path}, since).Packages; !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestOnlyNewDebianPackagesAreListed(t *testing.T) {
	root := t.TempDir()
	write(t, root, map[string]string{"info/bash.list": ""})
	entry := func(name, version string) string {
		return "Package: " + name + "\nStatus: install ok installed\nArchitecture: amd64\nSource: x\nVersion: " + version + "\n\n"
	}
	since := writeAfter(t, root, map[string]string{
		"status": entry("bash", "5.2") + entry("libgl1", "1:1.7.0-1+b2"), "info/libgl1:amd64.list": "",
	})
	want := []Package{{Name: "libgl1", Version: "1:1.7.0-1+b2", Manager: "apt", IsAdded: true}}
	if got := aptPackages(root, since); !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestProbeReadsARealPython(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	folder := t.TempDir()
	write(t, folder, map[string]string{"sitecustomize.py": "print('hello')", "mine-1.0.dist-info/METADATA": ""})
	probe := exec.Command("python3", "-B", "-c", Probe)
	probe.Env = append(os.Environ(), "PYTHONPATH="+folder)
	output, err := probe.Output()
	if err != nil {
		t.Fatal(err)
	}
	found := Take(ParseProbe(string(output)), time.Now())
	if found.Python[:2] != "3." || !slices.Contains(found.Packages, Package{Name: "mine", Version: "1.0", Manager: "pip"}) {
		t.Errorf("got %+v", found)
	}
}

func TestTakeIdentifiesWheelsAndTheClonesThatTheRunHasMade(t *testing.T) {
	root := t.TempDir()
	first, second := strings.Repeat("a", 40), strings.Repeat("b", 40)
	cloned := "0 " + first + " A <a@example.org> 1 +0000\tclone: from https://example.org/kit\n"
	editable := func(folder string) string {
		return `{"url": "file://` + root + folder + `", "dir_info": {"editable": true}}`
	}
	write(t, root, map[string]string{"old/.git/HEAD": "ref", "old/.git/logs/HEAD": cloned})
	since := writeAfter(t, root, map[string]string{
		"src/kit/.git/HEAD":                     second,
		"src/kit/.git/logs/HEAD":                cloned + first + " " + second + " A <a@example.org> 2 +0000\tcheckout: moving\n",
		"input/.git/HEAD":                       "ref",
		"env/kit-1.dist-info/direct_url.json":   editable("/src/kit/python"),
		"env/old-1.dist-info/direct_url.json":   editable("/old"),
		"env/study-1.dist-info/direct_url.json": editable("/input"),
		"env/wheel-1.dist-info/RECORD":          "../../bin/w.py,sha256=C,1\r\nw.py,sha256=B,1\r\nw.pyc,,\r\nwheel-1.dist-info/METADATA,sha256=A,1\r\n",
	})
	var got []string
	for _, one := range pythonPackages([]string{filepath.Join(root, "env")}, since) {
		got = append(got, one.Commit+one.Digest)
	}
	sum := sha256.Sum256([]byte("sha256=A\nsha256=B"))
	if want := []string{second, "", "", hex.EncodeToString(sum[:8])}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
