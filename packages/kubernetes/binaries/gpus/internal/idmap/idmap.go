// Package idmap finds out whether a file system has ID-mapped mounts.
package idmap

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// probeArgument makes this program a mere holder of a user namespace.
const probeArgument = "hold-user-namespace"

// HoldIfAsked must come first in the main function of a program that calls IsSupported. It does not return in that call's child.
func HoldIfAsked() {
	if len(os.Args) == 2 && os.Args[1] == probeArgument {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}
}

// IsSupported tries an ID-mapped mount of the path and its submounts, without attaching it anywhere.
func IsSupported(source string) (bool, error) {
	tree, err := unix.OpenTree(unix.AT_FDCWD, source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE)
	if err != nil {
		return false, fmt.Errorf("open_tree: %w", err)
	}
	defer unix.Close(tree)
	namespace, err := newUserNamespace()
	if err != nil {
		return false, fmt.Errorf("cannot create a user namespace: %w", err)
	}
	defer namespace.Close()
	attributes := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(namespace.Fd())}
	err = unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &attributes)
	if errors.Is(err, unix.ENOSYS) {
		return false, errors.New("read-only submounts need Linux 5.12")
	}
	return err == nil, nil
}

func newUserNamespace() (*os.File, error) {
	root := []syscall.SysProcIDMap{{Size: 1}}
	holder := exec.Command("/proc/self/exe", probeArgument)
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, UidMappings: root, GidMappings: root}
	input, err := holder.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := holder.Start(); err != nil {
		return nil, err
	}
	defer holder.Wait()
	defer input.Close()
	return os.Open(fmt.Sprintf("/proc/%d/ns/user", holder.Process.Pid))
}
