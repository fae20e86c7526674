package userland

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestProgramsTrustTheProviderBesideTheImagesAndTheTasksAuthorities(t *testing.T) {
	root := t.TempDir()
	for path, text := range map[string]string{"opt/conda/ssl/cacert.pem": "image", "own.pem": "task"} {
		path = filepath.Join(root, path)
		if os.MkdirAll(filepath.Dir(path), 0o755) != nil || os.WriteFile(path, []byte(text), 0o644) != nil {
			t.Fatal("cannot write", path)
		}
	}
	for _, name := range append(caBundleVariables, providerCAVariable) {
		t.Setenv(name, "")
	}
	if err := TrustProvider(root, root); err != nil || os.Getenv("PIP_CERT") != "" {
		t.Fatalf("without an authority: got %v and %q", err, os.Getenv("PIP_CERT"))
	}
	t.Setenv(providerCAVariable, "provider")
	t.Setenv("REQUESTS_CA_BUNDLE", filepath.Join(root, "own.pem"))
	t.Setenv("CONDA_SSL_VERIFY", "false")
	if err := TrustProvider(root, root); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"PIP_CERT", "SSL_CERT_FILE", "GIT_SSL_CAINFO", "REQUESTS_CA_BUNDLE"} {
		text, _ := os.ReadFile(os.Getenv(name))
		if got := strings.Fields(string(text)); !slices.Equal(got, []string{"image", "task", "provider"}) {
			t.Errorf("%s has %v", name, got)
		}
	}
	if got := os.Getenv("CONDA_SSL_VERIFY"); got != "false" {
		t.Errorf("the task's own setting became %q", got)
	}
}
