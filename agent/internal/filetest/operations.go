// Package filetest generates random file operations, executes them, and compares folders. The model-based
// test in cmd/agent uses it to play a task's script. It knows nothing about how snapshots work.
package filetest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"reflect"
	"strings"

	"golang.org/x/sys/unix"
)

// slots is the number of descriptors, and of mappings, that a script keeps open between operations.
const slots = 4

// Operation is one step of a script. Its paths are relative to the script's working folder.
type Operation struct {
	Kind     string
	Path, To string
	// Via is how the file at Path is opened: see Script.open.
	Via string
	// Slot numbers a long-lived descriptor or mapping, from 1.
	Slot           int
	Flags          int    `format:"%#x"`
	Mode           uint32 `format:"%#o"`
	Offset, Length int64
	// Fill is the seed of the bytes that are written. With 0 they are zeros.
	Fill uint64
	// Time is a modification time in Unix nanoseconds.
	Time     int64
	Counters []Counter
}

// String lists the fields that are set.
func (o Operation) String() string {
	words := []string{o.Kind}
	for field, value := range reflect.ValueOf(o).Fields() {
		format := cmp.Or(field.Tag.Get("format"), "%v")
		if value.Kind() == reflect.String {
			format = "%q"
		}
		if field.Name != "Kind" && !value.IsZero() {
			words = append(words, strings.ToLower(field.Name)+"="+fmt.Sprintf(format, value))
		}
	}
	return Abbreviate(strings.Join(words, " "))
}

// Bytes returns reproducible random bytes, or zeros if seed is 0.
func Bytes(seed uint64, length int64) []byte {
	content := make([]byte, length)
	if seed == 0 {
		return content
	}
	// The period is a prime, so that no two blocks or chunks of a file are equal.
	period := min(len(content), 4099)
	random := rand.NewPCG(seed, 0)
	for i := range period {
		content[i] = byte(random.Uint64())
	}
	for filled := period; filled < len(content); filled *= 2 {
		copy(content[filled:], content[:filled])
	}
	return content
}

// Script executes operations. It makes plain system calls and retries none, so it sees every error that a
// program in C would see.
type Script struct {
	descriptors map[int]int
	mappings    map[int]mapping
	stopWriter  func() error
}

type mapping struct {
	memory []byte
	// handle is an O_PATH descriptor, which gives the file's size without counting as an open file.
	handle int
}

// NewScript returns a script without open files.
func NewScript() *Script {
	return &Script{descriptors: map[int]int{}, mappings: map[int]mapping{}}
}

// Apply executes an operation.
func (s *Script) Apply(o Operation) (err error) {
	switch o.Kind {
	case "write":
		return s.withFile(o, func(fd int) error { return write(fd, o) })
	case "rewrite-keeping-date":
		return s.withFile(o, func(fd int) error { return rewriteKeepingDate(fd, o) })
	case "ftruncate":
		return s.withFile(o, func(fd int) error { return unix.Ftruncate(fd, o.Length) })
	case "fallocate":
		return s.withFile(o, func(fd int) error { return unix.Fallocate(fd, o.Mode, o.Offset, o.Length) })
	case "copy_file_range", "sendfile", "clone":
		return s.withFile(o, func(fd int) error { return copyInto(fd, o) })
	case "lock":
		return s.withFile(o, lockAndUnlock)
	case "mmap":
		return s.mmap(o)
	case "store":
		return s.store(o)
	case "munmap":
		return s.munmap(o.Slot)
	case "open":
		if err := s.close(o.Slot); err != nil {
			return err
		}
		s.descriptors[o.Slot], err = s.open(o)
		return err
	case "close":
		return s.close(o.Slot)
	case "link-descriptor":
		return unix.Linkat(unix.AT_FDCWD, procPath(s.descriptor(o.Slot)), unix.AT_FDCWD, o.To, unix.AT_SYMLINK_FOLLOW)
	case "truncate":
		return unix.Truncate(o.Path, o.Length)
	case "mkdir":
		return os.MkdirAll(o.Path, os.FileMode(o.Mode))
	case "mkfifo":
		return unix.Mkfifo(o.Path, 0o644)
	case "remove":
		return remove(o.Path)
	case "rename":
		return unix.Renameat2(unix.AT_FDCWD, o.Path, unix.AT_FDCWD, o.To, uint(o.Flags))
	case "link":
		return unix.Link(o.Path, o.To)
	case "symlink":
		return unix.Symlink(o.To, o.Path)
	case "chmod":
		return unix.Chmod(o.Path, o.Mode)
	case "utimensat":
		return setDate(o.Path, unix.NsecToTimespec(o.Time))
	case "start-writer":
		s.stopWriter, err = startWriter(o.Counters)
		return err
	case "stop-writer":
		return s.stopWriter()
	case "run":
		if output, err := exec.Command(o.Path).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		return nil
	case "crash":
		return unix.Kill(os.Getpid(), unix.SIGKILL)
	}
	panic("unknown operation " + o.Kind)
}

// open opens a file in one of the ways in which a program can name it.
func (s *Script) open(o Operation) (fd int, err error) {
	folder, name, flags := unix.AT_FDCWD, o.Path, o.Flags|unix.O_CLOEXEC
	switch o.Via {
	case "openat2":
		how := unix.OpenHow{Flags: uint64(flags)}
		if flags&unix.O_CREAT != 0 {
			how.Mode = 0o644
		}
		return unix.Openat2(folder, name, &how)
	case "dirfd":
		name = path.Base(o.Path)
		if folder, err = unix.Open(path.Dir(o.Path), unix.O_PATH|unix.O_CLOEXEC, 0); err == nil {
			defer unix.Close(folder)
		}
	case "symlink":
		name = "alias"
		err = unix.Symlink(o.Path, name)
		defer unix.Unlink(name)
	case "proc":
		name = "/proc/self/cwd/" + o.Path
	}
	if err != nil {
		return -1, err
	}
	return unix.Openat(folder, name, flags, 0o644)
}

// withFile calls use with the file at the operation's path, or else with the descriptor in its slot.
func (s *Script) withFile(o Operation, use func(fd int) error) error {
	if o.Path == "" {
		return use(s.descriptor(o.Slot))
	}
	fd, err := s.open(o)
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	return cmp.Or(use(fd), unix.Close(fd))
}

func (s *Script) descriptor(slot int) int { return cmp.Or(s.descriptors[slot], -1) }

func (s *Script) close(slot int) error {
	fd := s.descriptor(slot)
	delete(s.descriptors, slot)
	if fd < 0 {
		return nil
	}
	return unix.Close(fd)
}

// mmap maps a whole file and closes it, so that only the mapping keeps it open for writing.
func (s *Script) mmap(o Operation) error {
	if err := s.munmap(o.Slot); err != nil {
		return err
	}
	return s.withFile(o, func(fd int) error {
		var stat unix.Stat_t
		if err := unix.Fstat(fd, &stat); err != nil {
			return err
		}
		memory, err := unix.Mmap(fd, 0, int(stat.Size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		if err != nil {
			return err
		}
		handle, err := unix.Open(procPath(fd), unix.O_PATH|unix.O_CLOEXEC, 0)
		s.mappings[o.Slot] = mapping{memory, handle}
		return err
	})
}

// store writes into a mapping. If the page is dirty already, this changes none of the file's times.
func (s *Script) store(o Operation) error {
	mapped, isMapped := s.mappings[o.Slot]
	if !isMapped {
		return unix.EBADF
	}
	var stat unix.Stat_t
	if err := unix.Fstat(mapped.handle, &stat); err != nil {
		return err
	}
	if size := min(stat.Size, int64(len(mapped.memory))); size > 0 {
		copy(mapped.memory[o.Offset%size:size], Bytes(o.Fill, o.Length))
	}
	if o.Flags == 0 {
		return nil
	}
	return unix.Msync(mapped.memory, o.Flags)
}

func (s *Script) munmap(slot int) error {
	mapped, isMapped := s.mappings[slot]
	if !isMapped {
		return nil
	}
	delete(s.mappings, slot)
	return cmp.Or(unix.Munmap(mapped.memory), unix.Close(mapped.handle))
}

// write writes at the operation's offset, or at the end of a file that was opened with O_APPEND.
func write(fd int, o Operation) error {
	written, err := unix.Pwrite(fd, Bytes(o.Fill, o.Length), o.Offset)
	if err == nil && int64(written) != o.Length {
		return fmt.Errorf("wrote only %d bytes", written)
	}
	return err
}

// rewriteKeepingDate changes a file's bytes, but neither its size nor its date, as `cp -p` can.
func rewriteKeepingDate(fd int, o Operation) error {
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil || stat.Size == 0 {
		return err
	}
	o.Offset %= stat.Size
	o.Length = min(o.Length, stat.Size-o.Offset)
	return cmp.Or(write(fd, o), setDate(o.Path, stat.Mtim))
}

// copyInto has the kernel copy from the file at o.To.
func copyInto(fd int, o Operation) error {
	source, err := unix.Open(o.To, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(source)
	if o.Kind == "clone" {
		return unix.IoctlFileClone(fd, source)
	}
	// Any signal can make these calls copy less than was asked for.
	for left, copied := int(o.Length), 1; left > 0 && copied > 0; left -= copied {
		if o.Kind == "sendfile" {
			copied, err = unix.Sendfile(fd, source, nil, left)
		} else {
			copied, err = unix.CopyFileRange(source, nil, fd, &o.Offset, left, 0)
		}
	}
	return err
}

func lockAndUnlock(fd int) error {
	return cmp.Or(
		unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB),
		unix.Flock(fd, unix.LOCK_UN),
		unix.FcntlFlock(uintptr(fd), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}),
	)
}

// remove is like os.RemoveAll, but goes by name and stops at the first error, so its effect is reproducible.
func remove(name string) error {
	if err := unix.Unlink(name); err != unix.EISDIR {
		return err
	}
	entries, err := os.ReadDir(name)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if err := remove(name + "/" + entry.Name()); err != nil {
			return err
		}
	}
	return unix.Rmdir(name)
}

func setDate(name string, date unix.Timespec) error {
	return unix.UtimesNanoAt(unix.AT_FDCWD, name, []unix.Timespec{date, date}, unix.AT_SYMLINK_NOFOLLOW)
}

func procPath(fd int) string { return fmt.Sprintf("/proc/self/fd/%d", fd) }
