package inventory

import (
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	recordedCode = regexp.MustCompile(`(?m)^"?(.+\.(?:py|so)|[^/\n]+\.dist-info/METADATA)"?,(\w+=[\w-]+),`)
	logEntry     = regexp.MustCompile(`(?m)^[0-9a-f]+ ([0-9a-f]{40,64}) .*\t(.*)$`)
)

// digestOf identifies a wheel by the hashes in its RECORD, because no installer notes the index. It leaves out scripts,
// which differ between environments. It must agree with packages/client/src/task/pin-program.ts.
func digestOf(record string) string {
	var hashes []string
	for _, parts := range recordedCode.FindAllStringSubmatch(record, -1) {
		if !strings.HasPrefix(parts[1], "../") && !strings.HasPrefix(parts[1], "bin/") {
			hashes = append(hashes, parts[2])
		}
	}
	if hashes == nil {
		return ""
	}
	slices.Sort(hashes)
	sum := sha256.Sum256([]byte(strings.Join(hashes, "\n")))
	return hex.EncodeToString(sum[:8])
}

// clonedCommit returns the commit of the clone that a package's folder lies in. An uploaded repository has no reflog,
// and needs no commit here, because a repeat uploads the same files.
func clonedCommit(origin string, since time.Time) string {
	address, err := url.Parse(origin)
	if err != nil || address.Scheme != "file" {
		return ""
	}
	for folder := address.Path; folder != filepath.Dir(folder); folder = filepath.Dir(folder) {
		if read(filepath.Join(folder, ".git", "HEAD")) == "" {
			continue
		}
		entries := logEntry.FindAllStringSubmatch(read(filepath.Join(folder, ".git", "logs", "HEAD")), -1)
		if len(entries) == 0 || !strings.HasPrefix(entries[0][2], "clone: ") || !isNewer(filepath.Join(folder, ".git", "HEAD"), since) {
			return ""
		}
		// A commit that the run has made itself exists nowhere else.
		if last := entries[len(entries)-1]; !strings.HasPrefix(last[2], "commit") && !strings.HasPrefix(last[2], "am:") {
			return last[1]
		}
		return ""
	}
	return ""
}
