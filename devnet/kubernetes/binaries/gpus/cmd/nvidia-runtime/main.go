// Command nvidia-runtime is the handler of the RuntimeClass `nvidia`. It imitates NVIDIA's container runtime
// in CDI (Container Device Interface) mode: it adds the devices listed in NVIDIA_VISIBLE_DEVICES to a
// container, and leaves the rest to runc. CDI_DIR is the folder that holds the devices' CDI file.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"
	"tags.cncf.io/container-device-interface/pkg/cdi"
)

func main() {
	fmt.Fprintln(os.Stderr, "nvidia-runtime:", run(os.Args[1:]))
	os.Exit(1)
}

// run adds the GPUs to a container that is being created, and then executes runc. It returns only on failure.
func run(args []string) error {
	if i := slices.Index(args, "--bundle"); slices.Contains(args, "create") && i >= 0 && i+1 < len(args) {
		if err := addDevices(filepath.Join(args[i+1], "config.json")); err != nil {
			return err
		}
	}
	runc, err := exec.LookPath("runc")
	if err != nil {
		return err
	}
	return syscall.Exec(runc, append([]string{runc}, args...), os.Environ())
}

func addDevices(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var spec specs.Spec
	if err := json.Unmarshal(text, &spec); err != nil {
		return err
	}
	devices := requestedDevices(spec.Process.Env)
	if len(devices) == 0 {
		return nil
	}
	cache, err := cdi.NewCache(cdi.WithSpecDirs(os.Getenv("CDI_DIR")), cdi.WithAutoRefresh(false))
	if err != nil {
		return err
	}
	if _, err := cache.InjectDevices(&spec, devices...); err != nil {
		return err
	}
	if text, err = json.Marshal(spec); err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}

func requestedDevices(env []string) (devices []string) {
	visible := ""
	for _, entry := range env {
		if value, found := strings.CutPrefix(entry, "NVIDIA_VISIBLE_DEVICES="); found {
			visible = value
		}
	}
	for name := range strings.SplitSeq(visible, ",") {
		if !slices.Contains([]string{"", "void", "none"}, name) {
			devices = append(devices, "nvidia.com/gpu="+name)
		}
	}
	return devices
}
