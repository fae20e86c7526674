package userland

import (
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// usualPath is root's default PATH. dpkg needs all its folders.
var usualPath = []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"}

const (
	usualHome = "tmp/home"
	usualName = "task"

	mayWrite = 2 // W_OK of access(2), which package syscall leaves out.
)

// MoveIn adds what users expect but an image may lack: a writable home, a user name, installers that work, and /workspace as
// another name of the task's files. root is the folder under which all paths lie. It skips changes for which the image's user has
// no rights.
func MoveIn(root, files string) {
	letRootInstall(root)
	workspace := filepath.Join(root, "workspace")
	removeSamples(workspace)
	syscall.Rmdir(workspace) // An image that has files there keeps them.
	os.Symlink(files, workspace)
	if folder, err := os.Getwd(); err != nil || folder == "/" { // Getwd fails if we just removed the working folder.
		os.Chdir(files)
	}
	home := os.Getenv("HOME")
	// A home of its own lets a restart in another kind of pod tell its files from those of /tmp.
	if home == "" || home == "/" || home == "/tmp" || syscall.Access(home, mayWrite) != nil {
		home = filepath.Join(root, usualHome)
		os.MkdirAll(home, 0o755)
		os.Setenv("HOME", home)
	}
	path := filepath.SplitList(os.Getenv("PATH"))
	for _, folder := range append(usualPath, home+"/.local/bin") { // pip puts programs there if it may not write elsewhere.
		if !slices.Contains(path, folder) {
			path = append(path, folder)
		}
	}
	os.Setenv("PATH", strings.Join(path, ":"))
	if os.Getenv("USER") == "" {
		name := usualName
		if known, err := user.LookupId(strconv.Itoa(os.Getuid())); err == nil {
			name = known.Username
		}
		os.Setenv("USER", name)
	}
}
