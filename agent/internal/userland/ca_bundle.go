package userland

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// providerCAVariable is the environment variable with the CA certificates, in PEM, of the provider's private
// hosts.
const providerCAVariable = "DEKUPER_PRIVATE_CA"

// caBundleVariables are the environment variables through which common tools find their CA bundle: OpenSSL,
// Go, uv, requests, curl, pip, git, conda, mamba, Node.js and botocore.
var caBundleVariables = []string{
	"SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "PIP_CERT", "GIT_SSL_CAINFO",
	"CONDA_SSL_VERIFY", "MAMBA_SSL_VERIFY", "NODE_EXTRA_CA_CERTS", "AWS_CA_BUNDLE",
}

// systemCABundlePatterns are the locations of the public CA bundle in Debian, Alpine, Red Hat, SUSE, conda
// and pip.
var systemCABundlePatterns = []string{
	"etc/ssl/certs/ca-certificates.crt", "etc/pki/tls/certs/ca-bundle.crt", "etc/ssl/ca-bundle.pem", "etc/ssl/cert.pem",
	"opt/*/ssl/cacert.pem", "usr/local/lib/python3*/*-packages/pip/_vendor/certifi/cacert.pem",
}

// TrustProvider adds the provider's CA to the CAs that programs trust. Most tools accept only one CA bundle,
// so it writes a combined bundle to folder. Variables that do not name a file, such as
// CONDA_SSL_VERIFY=false, are left unchanged. root is the root of the image's file system.
func TrustProvider(root, folder string) error {
	authority := os.Getenv(providerCAVariable)
	if authority == "" {
		return nil
	}
	_ = os.Unsetenv(providerCAVariable)
	files := []string{findSystemCABundle(root)}
	var variables []string
	for _, name := range caBundleVariables {
		if value := os.Getenv(name); value == "" || isFile(value) {
			files = append(files, value)
			variables = append(variables, name)
		}
	}
	slices.Sort(files)
	var bundle []byte
	for _, file := range slices.Compact(files) {
		if text, err := os.ReadFile(file); err == nil {
			bundle = append(append(bundle, text...), '\n')
		}
	}
	bundle = append(append(bundle, authority...), '\n')
	sum := sha256.Sum256(bundle)
	path := filepath.Join(folder, fmt.Sprintf(".dekuper-ca-%x.pem", sum[:8]))
	if err := writeOnce(path, bundle); err != nil {
		return fmt.Errorf("programs will not trust the provider's private hosts: %w", err)
	}
	for _, name := range variables {
		_ = os.Setenv(name, path)
	}
	return nil
}

func findSystemCABundle(root string) string {
	for _, pattern := range systemCABundlePatterns {
		if found, _ := filepath.Glob(filepath.Join(root, pattern)); len(found) > 0 && isFile(found[0]) {
			return found[0]
		}
	}
	return ""
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// writeOnce creates a file if it does not exist yet. The write is atomic, because several commands may start
// at once.
func writeOnce(path string, content []byte) error {
	if isFile(path) {
		return nil
	}
	tempPath := fmt.Sprintf("%s.%d", path, os.Getpid())
	defer os.Remove(tempPath)
	if err := os.WriteFile(tempPath, content, 0o644); err != nil {
		return err
	}
	return os.Rename(tempPath, path)
}
