package proxy

import (
	"archive/zip"
	"encoding/pem"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Programs as tasks use them find the proxy by the usual variables alone. They know no name server.
func TestProgramsReachTheInternetByThemselves(t *testing.T) {
	site, home := t.TempDir(), t.TempDir()
	writePackage(t, filepath.Join(site, "simple/demo"))
	writeRepository(t, filepath.Join(site, "demo.git"))
	write(t, filepath.Join(site, "model/config.json"), `{"layers":2}`)
	w := newWorld(t, http.FileServer(http.Dir(site)))

	authority := filepath.Join(home, "ca.pem")
	write(t, authority, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: w.certificate.Raw})))
	proxy := "http://" + w.address
	environment := []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "http_proxy=" + proxy, "https_proxy=" + proxy}
	for _, name := range []string{"CURL_CA_BUNDLE", "GIT_SSL_CAINFO", "PIP_CERT", "SSL_CERT_FILE"} {
		environment = append(environment, name+"="+authority)
	}
	for script, wanted := range map[string]string{
		"curl -sS https://example.com/model/config.json":                                                            `{"layers":2}`,
		"curl -sS http://example.com/model/config.json":                                                             `{"layers":2}`,
		"git ls-remote https://example.com/demo.git":                                                                "refs/heads/main",
		"python3 -m pip download --no-deps --dest . --index-url https://example.com/simple demo && ls":              "demo-1.0-py3-none-any.whl",
		`python3 -c "import urllib.request as r; print(r.urlopen('https://example.com/model/config.json').read())"`: `{"layers":2}`,
		"curl -sS http://intranet.example/":                                                                         "which tasks may not reach",
		`python3 -m pip download --retries 1 --index-url https://pypi.example/simple demo 2>&1; true`:               "pypi.example is not in the task's network",
		`python3 -c "import urllib.request as r; r.urlopen('https://pypi.example')" 2>&1; true`:                     "pypi.example is not in the task's network",
	} {
		program := strings.Fields(script)[0]
		t.Run(program, func(t *testing.T) {
			if _, err := exec.LookPath(program); err != nil {
				t.Skip("needs " + program)
			}
			if strings.Contains(script, "-m pip") && exec.Command(program, "-s", "-c", "import pip").Run() != nil {
				t.Skip("needs Python 3 with pip")
			}
			command := exec.Command("sh", "-c", script)
			command.Dir, command.Env = t.TempDir(), environment
			if output, err := command.CombinedOutput(); err != nil || !strings.Contains(string(output), wanted) {
				t.Errorf("%s: %v\n%s", script, err, output)
			}
		})
	}
}

// writePackage makes an index page and a wheel, as pip wants them.
func writePackage(t *testing.T, folder string) {
	write(t, filepath.Join(folder, "index.html"), `<a href="demo-1.0-py3-none-any.whl">demo</a>`)
	file, err := os.Create(filepath.Join(folder, "demo-1.0-py3-none-any.whl"))
	must(t, err)
	defer file.Close()
	wheel := zip.NewWriter(file)
	defer wheel.Close()
	for name, text := range map[string]string{
		"METADATA": "Metadata-Version: 2.1\nName: demo\nVersion: 1.0\n",
		"WHEEL":    "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
		"RECORD":   "",
	} {
		entry, err := wheel.Create("demo-1.0.dist-info/" + name)
		must(t, err)
		entry.Write([]byte(text))
	}
}

// writeRepository makes a repository with one commit, which git can read from plain files.
func writeRepository(t *testing.T, folder string) {
	script := `git init -q -b main . && git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m first &&
		git update-server-info && mv .git "$0"`
	command := exec.Command("sh", "-c", script, folder)
	command.Dir = t.TempDir()
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
}

func write(t *testing.T, file, text string) {
	must(t, os.MkdirAll(filepath.Dir(file), 0o755))
	must(t, os.WriteFile(file, []byte(text), 0o644))
}
