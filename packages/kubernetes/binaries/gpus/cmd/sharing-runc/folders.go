package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
)

const (
	// foldersVariable lists the folders that a container would like. It is rewritten to those that the container gets.
	foldersVariable = "DEKUPER_SHARED_FOLDERS"
	// pathsVariable lists the paths without which the container must not start.
	pathsVariable = "DEKUPER_SHARED_PATHS"
	// unusedID owns no file and runs no process. A mapping needs one entry, and shows all other owners as nobody.
	unusedID = 1<<32 - 2
)

// folder is an entry of the owner's list, which packages/kubernetes/src/shared-folders.ts writes.
type folder struct {
	Path string `json:"path"`
	// Source is Path without symlinks, as it was when the owner shared it.
	Source string `json:"source"`
	// UID and GID are the user and the group of the machine whose files the container may read too.
	UID *uint32 `json:"uid"`
	GID *uint32 `json:"gid"`
}

// inspector tells whether a folder's file systems support ID-mapped mounts, or why the folder cannot be mounted.
type inspector func(folder) (canMap bool, err error)

// addFolders mounts what it can. A folder that is broken fails only the containers that need it.
func addFolders(spec *specs.Spec, listFile string, inspect inspector) error {
	if spec.Process == nil {
		return nil
	}
	wanted, needed := listIn(spec.Process.Env, foldersVariable), listIn(spec.Process.Env, pathsVariable)
	if len(wanted)+len(needed) == 0 {
		return nil
	}
	folders, err := readList(listFile)
	if err != nil && len(needed) > 0 {
		return err
	}
	var mounted []string
	for _, one := range folders {
		if !slices.Contains(wanted, one.Path) {
			continue
		}
		mount, err := mountOf(one, spec, inspect)
		if err == nil {
			spec.Mounts = append(spec.Mounts, mount)
			mounted = append(mounted, one.Path)
		} else if slices.ContainsFunc(needed, func(path string) bool { return isWithin(path, one.Path) }) {
			return fmt.Errorf("the shared folder %s cannot be mounted: %w", one.Path, err)
		}
	}
	for _, path := range needed {
		if !slices.ContainsFunc(mounted, func(folder string) bool { return isWithin(path, folder) }) {
			return fmt.Errorf("this workstation does not share %s", path)
		}
	}
	others := slices.DeleteFunc(spec.Process.Env, func(entry string) bool {
		return strings.HasPrefix(entry, foldersVariable+"=") || strings.HasPrefix(entry, pathsVariable+"=")
	})
	spec.Process.Env = append(others, foldersVariable+"="+strings.Join(mounted, ":"))
	return nil
}

func mountOf(one folder, spec *specs.Spec, inspect inspector) (specs.Mount, error) {
	taken := listIn(spec.Process.Env, "HOME")
	for _, mount := range spec.Mounts {
		taken = append(taken, mount.Destination)
	}
	for _, path := range taken {
		if path != "/" && (isWithin(path, one.Path) || isWithin(one.Path, path)) {
			return specs.Mount{}, fmt.Errorf("it overlaps the task's own %s", path)
		}
	}
	canMap, err := inspect(one)
	if err != nil {
		return specs.Mount{}, err
	}
	// The mount is private, because one that the machine makes later below the folder would arrive writable.
	mount := specs.Mount{
		Destination: one.Path,
		Source:      one.Source,
		Type:        "bind",
		Options:     []string{"rbind", "rprivate", "rro", "rnosuid", "rnodev"},
	}
	var namespace specs.Linux
	if spec.Linux != nil {
		namespace = *spec.Linux
	}
	switch {
	case canMap:
		mount.Options = append(mount.Options, "ridmap")
		mount.UIDMappings = mappingOf(one.UID, onMachine(spec.Process.User.UID, namespace.UIDMappings))
		mount.GIDMappings = mappingOf(one.GID, onMachine(spec.Process.User.GID, namespace.GIDMappings))
	case len(namespace.UIDMappings) == 0:
		// The task would read as the machine's user 1000, who is usually its owner.
		return specs.Mount{}, errors.New("its file system has no ID-mapped mounts, and the pod has no user namespace")
	}
	// Without a mapping, as on NFS, the IDs of a user namespace are those of no local account.
	return mount, nil
}

// mappingOf makes the files of one owner appear as the container's own.
func mappingOf(owner *uint32, container uint32) []specs.LinuxIDMapping {
	if owner == nil {
		return []specs.LinuxIDMapping{{ContainerID: unusedID, HostID: unusedID, Size: 1}}
	}
	return []specs.LinuxIDMapping{{ContainerID: *owner, HostID: container, Size: 1}}
}

// onMachine translates an ID of a container into the machine's.
func onMachine(id uint32, mappings []specs.LinuxIDMapping) uint32 {
	for _, mapping := range mappings {
		if id >= mapping.ContainerID && id-mapping.ContainerID < mapping.Size {
			return mapping.HostID + id - mapping.ContainerID
		}
	}
	return id
}

func readList(file string) ([]folder, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var list struct {
		Folders []folder `json:"folders"`
	}
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("the list of shared folders cannot be read: %w", err)
	}
	return list.Folders, nil
}

func listIn(env []string, name string) (paths []string) {
	for _, entry := range env {
		if value, found := strings.CutPrefix(entry, name+"="); found {
			paths = filepath.SplitList(value)
		}
	}
	return paths
}

func isWithin(path, folder string) bool {
	return strings.HasPrefix(path+"/", folder+"/")
}
