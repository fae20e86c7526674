package main

import (
	"errors"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"dekuper/kubernetes/gpus/internal/idmap"
)

// answerTimeout keeps a file server that is down from blocking the tasks that do not need it.
const answerTimeout = 10 * time.Second

func inspect(one folder) (bool, error) {
	checked := make(chan error, 1)
	go func() { checked <- checkSource(one.Source) }()
	select {
	case err := <-checked:
		if err != nil {
			return false, err
		}
		return idmap.IsSupported(one.Source)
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
