package filetest

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// BusyFolder is the subfolder of a saved folder in which the busy writer works. Scan leaves it out.
const BusyFolder = "busy"

// Counter is a file of the busy writer. In each round, the writer stores the round's number at both ends of
// each file in turn. At any instant, the numbers in that order are therefore n, ..., n, n-1, ..., n-1.
type Counter struct {
	Path, Method string
	Size         int64
}

// RandomCounters chooses the files of a busy writer.
func RandomCounters(random *rand.Rand) (counters []Counter) {
	for i := range 1 + random.IntN(4) {
		counter := Counter{
			Path:   fmt.Sprintf("%s/%s/%d", Pick(random, Folders...), BusyFolder, i),
			Method: Pick(random, "pwrite", "mmap", "reopen", "reopen-nonblocking", "append", "replace"),
			Size:   Pick[int64](random, 4096, 1<<20+4096),
		}
		if counter.Method == "append" || counter.Method == "replace" {
			counter.Size = 8
		}
		counters = append(counters, counter)
	}
	return counters
}

// startWriter writes the first round, and the others in the background until stop is called.
func startWriter(counters []Counter) (stop func() error, err error) {
	var files []*counterFile
	for _, counter := range counters {
		file := &counterFile{Counter: counter}
		if err := file.create(); err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	var isStopped atomic.Bool
	done := make(chan error)
	go func() {
		var err error
		for round := uint64(2); err == nil && !isStopped.Load(); round++ {
			for _, file := range files {
				err = cmp.Or(err, file.store(round))
			}
			time.Sleep(200 * time.Microsecond)
		}
		for _, file := range files {
			err = cmp.Or(err, file.close())
		}
		done <- err
	}()
	return func() error { isStopped.Store(true); return <-done }, nil
}

type counterFile struct {
	Counter
	open   *os.File
	memory []byte
}

func (f *counterFile) create() error {
	err := cmp.Or(os.MkdirAll(path.Dir(f.Path), 0o755), os.WriteFile(f.Path, Bytes(1, f.Size), 0o644))
	if err == nil && slices.Contains([]string{"pwrite", "mmap", "append"}, f.Method) {
		f.open, err = os.OpenFile(f.Path, os.O_RDWR, 0)
	}
	if err == nil && f.Method == "mmap" {
		f.memory, err = unix.Mmap(int(f.open.Fd()), 0, int(f.Size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	}
	if err != nil {
		return err
	}
	return f.store(1)
}

func (f *counterFile) store(round uint64) (err error) {
	number, file := binary.NativeEndian.AppendUint64(nil, round), f.open
	switch f.Method {
	case "replace":
		return cmp.Or(os.WriteFile(f.Path+".new", number, 0o644), os.Rename(f.Path+".new", f.Path))
	case "append":
		_, err = file.Write(number)
		return err
	case "mmap":
		atomic.StoreUint64((*uint64)(unsafe.Pointer(&f.memory[0])), round)
		atomic.StoreUint64((*uint64)(unsafe.Pointer(&f.memory[f.Size-8])), round)
		return nil
	case "reopen", "reopen-nonblocking":
		flags := os.O_WRONLY
		if f.Method == "reopen-nonblocking" {
			flags |= unix.O_NONBLOCK
		}
		if file, err = os.OpenFile(f.Path, flags, 0); err != nil {
			return err
		}
		defer file.Close()
	}
	if _, err = file.WriteAt(number, 0); err == nil {
		_, err = file.WriteAt(number, f.Size-8)
	}
	return err
}

func (f *counterFile) close() (err error) {
	if f.memory != nil {
		err = unix.Munmap(f.memory)
	}
	if f.open != nil {
		err = cmp.Or(err, f.open.Close())
	}
	return err
}

// CheckInstant returns an error unless the busy writer's files below root are those of a single instant.
func CheckInstant(root string, counters []Counter) error {
	var rounds []uint64
	for _, counter := range counters {
		content, err := os.ReadFile(path.Join(root, counter.Path))
		if err != nil {
			return err
		}
		if int64(len(content)) < counter.Size {
			return fmt.Errorf("%v has only %d bytes", counter, len(content))
		}
		if counter.Method != "append" {
			rounds = append(rounds, binary.NativeEndian.Uint64(content))
		}
		rounds = append(rounds, binary.NativeEndian.Uint64(content[len(content)-8:]))
	}
	for i, round := range rounds {
		if round == 0 || round > rounds[max(0, i-1)] || round+1 < rounds[0] {
			return fmt.Errorf("the files %v have the rounds %v, which never existed together", counters, rounds)
		}
	}
	return nil
}
