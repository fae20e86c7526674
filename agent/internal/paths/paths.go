// Package paths defines the files and folders that the containers of a pod share.
package paths

import (
	"os"
	"path/filepath"
)

// Root is the folder under which all paths lie: "/" in a pod, a temporary folder in tests.
type Root string

// Agent is the path of this program in the task's container.
func (r Root) Agent() string { return r.join("dekuper/bin/agent") }

// MainSocket is where `serve` waits for `run`.
func (r Root) MainSocket() string { return r.join("dekuper/link/main.sock") }

// MeshSocket is where `run` asks `serve` where connections of the task go.
func (r Root) MeshSocket() string { return r.join("dekuper/link/mesh.sock") }

// CommitSocket is where `serve` waits for the task's programs.
func (r Root) CommitSocket() string { return r.join("dekuper/link/commit.sock") }

// Commands is a folder on the task's PATH.
func (r Root) Commands() string { return r.join("dekuper/bin/commands") }

// Hosts is the task's /etc/hosts. It is mounted as one file, so it must be written in place and never replaced.
func (r Root) Hosts() string { return r.join("dekuper/link/hosts") }

// Passwd is /etc/passwd of tasks without a user namespace.
func (r Root) Passwd() string { return r.join("dekuper/link/passwd") }

// MPIHosts is mpirun's list of the workers.
func (r Root) MPIHosts() string { return r.join("dekuper/link/hostfile") }

// PeerToken contains the secret with which the agents of one run authenticate.
func (r Root) PeerToken() string { return r.join("dekuper/link/peer-token") }

// DaemonSocket is where `serve` waits for the daemon. The task cannot see it.
func (r Root) DaemonSocket() string { return r.join("dekuper/private/daemon.sock") }

// Parts is the folder of the sealed parts. The task cannot see it.
func (r Root) Parts() string { return r.join("dekuper/private/parts") }

// SetupRound is the variable with the suffix of SetupDone.
const SetupRound = "DEKUPER_SETUP_ROUND"

// SetupDone is a file of the task's container. It is empty until the task's setup has succeeded. A later run in the
// same pod gets a new file if its setup must run again.
func (r Root) SetupDone() string {
	return r.join("tmp/.dekuper-setup" + os.Getenv(SetupRound))
}

// TorchReport is where a process of the task's container says that its torch sees no GPU.
func (r Root) TorchReport() string { return r.join("tmp/.dekuper-no-gpu") }

// Volume is where the helper finds a folder that outlives the run, such as cache/pip or volume/0.
func (r Root) Volume(folder string) string { return r.join(filepath.Join("dekuper", folder)) }

// Caches has a folder for each cache, at the same path in both containers.
func (r Root) Caches() string { return r.Volume("cache") }

// Mounts are the paths of the named volumes in the task's container.
func (r Root) Mounts() (folders []string) {
	for _, folder := range filepath.SplitList(os.Getenv("DEKUPER_VOLUMES")) {
		folder = r.join(folder)
		if target, err := filepath.EvalSymlinks(folder); err == nil {
			folder = target
		}
		folders = append(folders, folder)
	}
	return folders
}

// Saved are the folders of the task's container whose files outlive it.
func (r Root) Saved() []string {
	return append([]string{r.Input(), r.Output(), r.Checkpoint()}, r.Mounts()...)
}

// Temporary is the task's /tmp.
func (r Root) Temporary() string { return r.join("tmp") }

// SharedMemory is the task's /dev/shm.
func (r Root) SharedMemory() string { return r.join("dev/shm") }

// Input, Output and Checkpoint are the task's own folders.
func (r Root) Input() string      { return r.join("input") }
func (r Root) Output() string     { return r.join("output") }
func (r Root) Checkpoint() string { return r.join("checkpoint") }

func (r Root) join(path string) string { return filepath.Join(string(r), path) }
