package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// probeArgument makes this program a mere holder of a user namespace.
	probeArgument = "hold-user-namespace"
	// answerTimeout keeps a file server that is down from blocking the tasks that do not need it.
	answerTimeout = 10 * time.Second
)

func inspect(one folder) (bool, error) {
	checked := make(chan error, 1)
	go func() { checked <- checkSource(one.Source) }()
	select {
	case err := <-checked:
		if err != nil {
			return false, err
		}
		return supportsMapping(one.Source)
	case <-time.After(answerTimeout):
		return false, errors.New("its file system does not answer")
	}
}

// checkSource refuses a path that somebody has replaced with a symlink since it was shared.
func checkSource(source string) error {
	target, err := filepath.EvalSymlinks(source)
	if err != nil {
		return err
	}
	if target != source {
		return errors.New("it has become a symlink")
	}
	// This triggers an automount, and always reaches a file server.
	return unix.Statfs(source, new(unix.Statfs_t))
}

// supportsMapping tries an ID-mapped mount of the folder and its submounts, without attaching it anywhere.
func supportsMapping(source string) (bool, error) {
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

func waitForParent() {
	_, _ = io.Copy(io.Discard, os.Stdin)
}
