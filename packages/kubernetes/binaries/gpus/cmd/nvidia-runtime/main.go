// Command nvidia-runtime is the handler of the RuntimeClass `nvidia`. It imitates NVIDIA's container runtime
// in CDI (Container Device Interface) mode: it adds the devices listed in NVIDIA_VISIBLE_DEVICES to a
// container, and leaves the rest to runc, or to the program that RUNC names. CDI_DIR is the folder that holds the devices' CDI file.
package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"tags.cncf.io/container-device-interface/pkg/cdi"

	"dekuper/kubernetes/gpus/internal/bundle"
)

func main() {
	fmt.Fprintln(os.Stderr, "nvidia-runtime:", bundle.EditAndExec(cmp.Or(os.Getenv("RUNC"), "runc"), os.Args[1:], addDevices))
	os.Exit(1)
}

func addDevices(spec *specs.Spec) error {
	devices := requestedDevices(spec.Process.Env)
	if len(devices) == 0 {
		return nil
	}
	cache, err := cdi.NewCache(cdi.WithSpecDirs(os.Getenv("CDI_DIR")), cdi.WithAutoRefresh(false))
	if err != nil {
		return err
	}
	_, err = cache.InjectDevices(spec, devices...)
	return err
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
