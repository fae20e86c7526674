package slurm

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"dekuper.io/agent/internal/paths"
)

// Scripts for Slurm assume a shared file system, and workers have none. So before each step, srun copies what is
// new in its working folder and /output to the step's other nodes: generated settings, prepared data, or the
// checkpoint that rank 0 saved before a restart. Nothing is copied back or deleted, and a file that a node has
// written itself is never replaced.
const (
	copyLimitVariable = "DEKUPER_SLURM_COPY_GIB"
	defaultCopyGiB    = 16
)

// fileEntry is a file, folder or symlink. Its path is relative to the pod's root.
type fileEntry struct {
	Path, Target     string
	Mode             fs.FileMode
	Size, ModifiedMs int64
}

func shareFiles(root paths.Root, granted step) error {
	limit, err := strconv.ParseFloat(cmp.Or(os.Getenv(copyLimitVariable), strconv.Itoa(defaultCopyGiB)), 64)
	if err != nil {
		return fmt.Errorf("%s must be a number", copyLimitVariable)
	}
	list := sync.OnceValue(func() []fileEntry { return listFiles(root) })
	problems := make([]error, len(granted.Shares))
	var all sync.WaitGroup
	for at, node := range granted.Shares {
		if node.Host != os.Getenv("SLURMD_NODENAME") && limit > 0 {
			all.Go(func() {
				if err := sendFiles(root, node.Host, list(), int64(limit*(1<<30))); err != nil {
					problems[at] = fmt.Errorf("cannot copy files to %s: %w", node.Host, err)
				}
			})
		}
	}
	all.Wait()
	return errors.Join(problems...)
}

// listFiles returns the newest entries first. It skips volumes and bytecode, which each worker has for itself.
func listFiles(root paths.Root) (entries []fileEntry) {
	volumes := root.Mounts()
	for _, folder := range []string{root.Input(), root.Output()} {
		filepath.WalkDir(folder+"/", func(path string, entry fs.DirEntry, err error) error {
			if err != nil {
				return nil
			}
			if entry.IsDir() && (entry.Name() == "__pycache__" || slices.Contains(volumes, path)) {
				return fs.SkipDir
			}
			if info, err := entry.Info(); err == nil && entry.Type()&^(fs.ModeDir|fs.ModeSymlink) == 0 {
				found := fileEntry{Mode: info.Mode(), ModifiedMs: info.ModTime().UnixMilli()}
				found.Path, _ = filepath.Rel(string(root), path)
				if info.Mode().IsRegular() {
					found.Size = info.Size()
				} else {
					found.Target, _ = os.Readlink(path)
				}
				entries = append(entries, found)
			}
			return nil
		})
	}
	slices.SortStableFunc(entries, func(a, b fileEntry) int { return cmp.Compare(b.ModifiedMs, a.ModifiedMs) })
	return entries
}

func sendFiles(root paths.Root, host string, entries []fileEntry, room int64) error {
	c, wanted, err := ask(root, host, message{Ask: askFiles, Files: entries})
	if err != nil {
		return err
	}
	defer c.Close()
	var omitted []fileEntry
	for _, entry := range wanted.Files {
		if entry.Size > room {
			omitted = append(omitted, entry)
			continue
		}
		room -= entry.Size
		if err := sendFile(c, filepath.Join(string(root), entry.Path), entry); err != nil {
			return err
		}
	}
	warnAbout(omitted, "%s does not get %s. To copy more, raise "+copyLimitVariable+".", host)
	warnAbout(wanted.Kept, "%s keeps its own version of %s.", host)
	if err := c.send(message{}); err != nil {
		return err
	}
	_, err = c.receive()
	return err
}

func sendFile(c *connection, path string, entry fileEntry) error {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) { // Another step has just removed it.
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	if err := c.send(message{Files: []fileEntry{entry}}); err != nil {
		return err
	}
	if _, err := io.Copy(streamWriter{to: c}, io.LimitReader(file, entry.Size)); err != nil {
		return err
	}
	return c.send(message{})
}

func warnAbout(entries []fileEntry, format, host string) {
	if len(entries) == 0 {
		return
	}
	names := strconv.Quote("/" + entries[0].Path)
	if len(entries) > 1 {
		names += fmt.Sprintf(" and %d more", len(entries)-1)
	}
	fmt.Fprintf(os.Stderr, "dekuper: "+format+"\n", host, names)
}

// receiveFiles creates the missing folders and symlinks, and asks for the files that differ.
func (n *node) receiveFiles(c *connection, offered []fileEntry) error {
	n.copying.Lock()
	defer n.copying.Unlock()
	var answer message
	for _, entry := range offered {
		path := filepath.Join(string(n.root), entry.Path)
		own, err := os.Lstat(path)
		switch isMissing := err != nil; {
		case entry.Mode.IsDir() && isMissing:
			err = os.MkdirAll(path, 0o755)
		case entry.Target != "":
			err = copySymlink(entry, path, own)
		case isMissing:
			answer.Files, err = append(answer.Files, entry), nil
		case entry.Mode.IsDir() || own.Size() == entry.Size && own.ModTime().UnixMilli() == entry.ModifiedMs:
		case isUntouched(own):
			answer.Files = append(answer.Files, entry)
		case entry.ModifiedMs >= 1000*int64(envCount(startVariable)):
			answer.Kept = append(answer.Kept, entry)
		}
		if err != nil {
			return err
		}
	}
	if err := c.send(answer); err != nil {
		return err
	}
	for {
		next, err := c.receive()
		if err != nil || len(next.Files) == 0 {
			return cmp.Or(err, c.send(message{}))
		}
		if err := receiveFile(c, filepath.Join(string(n.root), next.Files[0].Path), next.Files[0]); err != nil {
			return err
		}
	}
}

// isUntouched tells whether a file is still an input or a copy. Those are dated in whole milliseconds, while the
// kernel dates a write in nanoseconds. Unlike a list in memory, this survives a move to another provider.
func isUntouched(file fs.FileInfo) bool {
	return file.Mode().IsRegular() && file.ModTime().Nanosecond()%int(time.Millisecond) == 0
}

// copySymlink creates a symlink, or redirects an older one such as last.ckpt. own is nil if the path is free.
func copySymlink(entry fileEntry, path string, own fs.FileInfo) error {
	if own != nil {
		target, err := os.Readlink(path)
		if err != nil || target == entry.Target || own.ModTime().UnixMilli() > entry.ModifiedMs {
			return nil
		}
		os.Remove(path)
	}
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.Symlink(entry.Target, path))
}

func receiveFile(c *connection, path string, entry fileEntry) error {
	file, err := os.CreateTemp(filepath.Dir(path), ".srun-*.tmp")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	for {
		piece, err := c.receive()
		if err != nil {
			return err
		}
		if len(piece.Data) == 0 {
			break
		}
		if _, err := file.Write(piece.Data); err != nil {
			return err
		}
	}
	modified := time.UnixMilli(entry.ModifiedMs)
	if err := errors.Join(file.Chmod(entry.Mode), file.Close(), os.Chtimes(file.Name(), modified, modified)); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}
