// Command tmpfs-runc lets pods have both a user namespace and a /dev/shm in memory before Linux 6.3, which cannot id-map a tmpfs.
// It mounts such volumes unmapped, and leaves the rest to runc. Anybody may write to an emptyDir, so the only difference is that
// the folder itself belongs to nobody. The files in it belong to the pod's unprivileged users on the machine.
package main

import (
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"

	"dekuper/kubernetes/gpus/internal/bundle"
)

const tmpfsMagic = 0x01021994 // See statfs(2).

func main() {
	fmt.Fprintln(os.Stderr, "tmpfs-runc:", bundle.EditAndExec("runc", os.Args[1:], unmapTmpfs))
	os.Exit(1)
}

func unmapTmpfs(spec *specs.Spec) error {
	for i := range spec.Mounts {
		mount := &spec.Mounts[i]
		if len(mount.UIDMappings) == 0 {
			continue
		}
		var source syscall.Statfs_t
		if err := syscall.Statfs(mount.Source, &source); err != nil {
			return fmt.Errorf("%s: %w", mount.Source, err)
		}
		if source.Type == tmpfsMagic {
			mount.UIDMappings, mount.GIDMappings = nil, nil
			mount.Options = slices.DeleteFunc(mount.Options, func(option string) bool { return option == "idmap" || option == "ridmap" })
		}
	}
	return nil
}
