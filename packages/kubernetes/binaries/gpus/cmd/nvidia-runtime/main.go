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
	"dekuper/kubernetes/gpus/internal/idmap"
)

func main() {
	idmap.HoldIfAsked()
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
	former := slices.Clone(spec.Mounts)
	if _, err = cache.InjectDevices(spec, devices...); err != nil {
		return err
	}
	for i, mount := range spec.Mounts {
		isAdded := !slices.ContainsFunc(former, func(other specs.Mount) bool { return other.Source == mount.Source })
		if isAdded && slices.ContainsFunc(mount.Options, isMapping) {
			unmapIfUnsupported(&spec.Mounts[i])
		}
	}
	return nil
}

// unmapIfUnsupported lets a pod keep its user namespace where the driver lies on a file system without ID-mapped mounts, such as
// an overlay. Anybody may read the driver's files, so it does not matter that they then belong to nobody.
func unmapIfUnsupported(mount *specs.Mount) {
	if isSupported, err := idmap.IsSupported(mount.Source); err == nil && !isSupported {
		mount.Options = slices.DeleteFunc(slices.Clone(mount.Options), isMapping)
	}
}

func isMapping(option string) bool {
	return option == "idmap" || option == "ridmap"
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
