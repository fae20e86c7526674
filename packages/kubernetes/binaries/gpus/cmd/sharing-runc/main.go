// Command sharing-runc mounts the folders that a workstation's owner shares, read-only and at their own paths, and leaves the rest
// to the program that NEXT_RUNC names.
//
// A container asks for folders in DEKUPER_SHARED_FOLDERS, and gets only those in the owner's list, the file SHARED_FOLDERS_FILE.
// So neither the daemon nor any object in Kubernetes can name a path of the machine. A volume would not do: the kubelet maps a
// volume's owners into the pod, whose root then reads the private files of the machine's root.
package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"

	"dekuper/kubernetes/gpus/internal/bundle"
	"dekuper/kubernetes/gpus/internal/idmap"
)

func main() {
	args := os.Args[1:]
	idmap.HoldIfAsked()
	err := bundle.EditAndExec(cmp.Or(os.Getenv("NEXT_RUNC"), "runc"), args, func(spec *specs.Spec) error {
		return addFolders(spec, os.Getenv("SHARED_FOLDERS_FILE"), inspect)
	})
	fmt.Fprintln(os.Stderr, "sharing-runc:", err)
	// containerd takes the cause from runc's log, and passes it on to the pod's status.
	if i := slices.Index(args, "--log"); i >= 0 && i+1 < len(args) {
		line, _ := json.Marshal(map[string]string{"level": "error", "msg": err.Error()})
		_ = os.WriteFile(args[i+1], append(line, '\n'), 0o600)
	}
	os.Exit(1)
}
