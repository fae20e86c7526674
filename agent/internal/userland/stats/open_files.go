package stats

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// OpenFile is a regular file that a process has open for writing.
type OpenFile struct {
	Path          string
	Device, Inode uint64
	Size          int64
	Modified      int64 // Unix nanoseconds.
	// HandlesTerm: the process catches, blocks or ignores SIGTERM, so it may finish the file.
	HandlesTerm bool
}

// OpenFiles lists the files below the folders that are open for writing, once for each descriptor.
func OpenFiles(folders ...string) (files []OpenFile) {
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		descriptors, _ := os.ReadDir(process + "/fd")
		for _, descriptor := range descriptors {
			link := process + "/fd/" + descriptor.Name()
			path, _ := os.Readlink(link)
			if !slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(path, folder+"/") }) {
				continue
			}
			// The link's own permissions show how the file was opened.
			if access, err := os.Lstat(link); err != nil || access.Mode()&0o200 == 0 {
				continue
			}
			if info, err := os.Stat(link); err == nil && info.Mode().IsRegular() {
				stat := info.Sys().(*syscall.Stat_t)
				files = append(files, OpenFile{path, uint64(stat.Dev), stat.Ino, info.Size(), info.ModTime().UnixNano(), handlesTerm(process)})
			}
		}
	}
	return files
}

func handlesTerm(process string) bool {
	status, _ := os.ReadFile(process + "/status")
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		if name != "SigCgt" && name != "SigIgn" && name != "SigBlk" {
			continue
		}
		if signals, _ := strconv.ParseUint(strings.TrimSpace(value), 16, 64); signals&(1<<(syscall.SIGTERM-1)) != 0 {
			return true
		}
	}
	return false
}
