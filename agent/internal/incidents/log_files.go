package incidents

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// The search for log files is breadth first, and its limits keep it short among millions of data files.
const (
	maxSearchedEntries  = 5000
	maxEntriesPerFolder = 500
)

// FindRedirectedErrors returns the shell errors that went into files, as with `train > log 2>&1`. It reads only
// the last line of each file that has changed since the given time, because the rest may be from an earlier run.
func FindRedirectedErrors(folders []string, since time.Time) (lines []string) {
	for seen := 0; len(folders) > 0 && seen < maxSearchedEntries; folders = folders[1:] {
		folder, err := os.OpenFile(folders[0], os.O_RDONLY|syscall.O_DIRECTORY, 0)
		if err != nil {
			continue
		}
		entries, _ := folder.Readdir(maxEntriesPerFolder)
		folder.Close()
		seen += len(entries)
		for _, entry := range entries {
			path := filepath.Join(folders[0], entry.Name())
			if entry.IsDir() && entry.Name()[0] != '.' {
				folders = append(folders, path)
			} else if entry.Mode().IsRegular() && !entry.ModTime().Before(since) {
				line := readLastLine(path, entry.Size())
				if _, found := parseShellError(line); found {
					lines = append(lines, string(line))
				}
			}
		}
	}
	return lines
}

func readLastLine(path string, size int64) []byte {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	defer file.Close()
	tail := make([]byte, maxLineBytes)
	length, _ := file.ReadAt(tail, max(0, size-maxLineBytes))
	tail = bytes.TrimSuffix(tail[:length], []byte("\n"))
	return tail[bytes.LastIndexByte(tail, '\n')+1:]
}
