package userland

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWorkspaceIsRemovedOnlyIfItHoldsJustNvidiaSamples(t *testing.T) {
	for names, stays := range map[string]bool{
		"README.md docker-examples tutorials": false,
		"README.md docker-examples train.py":  true,
		"README.md examples":                  true,
	} {
		folder := t.TempDir()
		for name := range strings.FieldsSeq(names) {
			if err := os.WriteFile(filepath.Join(folder, name), nil, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		removeSamples(folder)
		if _, err := os.Stat(folder); (err == nil) != stays {
			t.Errorf("%s: %v", names, err)
		}
	}
}
