package container

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/unsaved"
)

// privateLayout holds the paths of the home and temporary folders inside the task's container. Home is "" if
// the home folder needs no separate snapshot, for example because it is inside one of the Saved folders.
type privateLayout struct {
	Home, Temporary string
	// Saved lists the folders that snapshots include anyway, such as /output.
	Saved []string
}

func privateLayoutOf(root paths.Root) privateLayout {
	layout := privateLayout{Temporary: root.Temporary(), Saved: root.Saved()}
	home, _ := filepath.EvalSymlinks(os.Getenv("HOME"))
	contains := func(folder string) bool { return strings.HasPrefix(home+"/", strings.TrimSuffix(folder, "/")+"/") }
	if home != string(root) && contains(string(root)) && !slices.ContainsFunc(layout.Saved, contains) {
		layout.Home = home
	}
	return layout
}

// send passes the home, temporary and root folders to the helper container as file descriptors. The helper has its
// own file system, and reaches the folders through these descriptors even after the task's container has
// died.
func (l privateLayout) send(conn *net.UnixConn, root paths.Root) error {
	var files [3]*os.File
	for i, folder := range []string{l.Home, l.Temporary, string(root)} {
		file, err := os.Open(folder)
		if err != nil {
			file, err = os.Open(os.DevNull)
		}
		if err != nil {
			return err
		}
		defer file.Close()
		files[i] = file
	}
	return sendFiles(conn, files[:]...)
}

// receivePrivate receives the descriptors of the task's home and temporary folders, and fills in c.Private.
func (c *Container) receivePrivate() (err error) {
	var layout privateLayout
	if c.folders, err = receiveFiles(c.first); err == nil {
		err = c.roundTrip(Order{Question: queryPrivateLayout}, diskQueryTimeout, &layout)
	}
	if err != nil {
		return err
	}
	c.RootDir = fmt.Sprintf("/proc/self/fd/%d", c.folders[2].Fd())
	for i, area := range []*sealed.Area{{Name: "home", Place: layout.Home}, {Name: "tmp", Place: layout.Temporary}} {
		area.Dir = fmt.Sprintf("/proc/self/fd/%d", c.folders[i].Fd())
		area.Excluded = append(layout.Saved, layout.Home)
		if _, err := os.Stat(area.Dir + "/."); err == nil {
			c.Private = append(c.Private, area)
		}
	}
	return nil
}

// FindUnsaved returns the files that commands have written outside the folders that snapshots include.
func (c *Container) FindUnsaved(search unsaved.Search) (findings []unsaved.Finding, err error) {
	for _, area := range c.Private {
		search.Private = append(search.Private, area.Place)
	}
	err = c.roundTrip(Order{Question: queryUnsavedFiles, Search: search}, unsaved.FinalTimeLimit+queryTimeout, &findings)
	return findings, err
}

// VolumeKeys returns unsaved.VolumeKeys, or nil if the container does not answer.
func (c *Container) VolumeKeys() (keys []uint32) {
	if c.roundTrip(Order{Question: queryVolumeKeys}, unsaved.TimeLimit+queryTimeout, &keys) != nil {
		return nil
	}
	return keys
}
