// Package bundle lets a program stand between containerd and runc, and edit the containers that they create.
package bundle

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// EditAndExec edits the container if runc's arguments create one, and then executes the runtime. It returns only on failure.
func EditAndExec(runtime string, args []string, edit func(*specs.Spec) error) error {
	if i := slices.Index(args, "--bundle"); slices.Contains(args, "create") && i >= 0 && i+1 < len(args) {
		if err := editFile(filepath.Join(args[i+1], "config.json"), edit); err != nil {
			return err
		}
	}
	program, err := exec.LookPath(runtime)
	if err != nil {
		return err
	}
	return syscall.Exec(program, append([]string{program}, args...), os.Environ())
}

func editFile(path string, edit func(*specs.Spec) error) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var spec specs.Spec
	if err := json.Unmarshal(text, &spec); err != nil {
		return err
	}
	if err := edit(&spec); err != nil {
		return err
	}
	if text, err = json.Marshal(spec); err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}
