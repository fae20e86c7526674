package setupinputs

import (
	"cmp"
	"encoding/binary"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const watchedEvents = unix.IN_OPEN | unix.IN_ATTRIB | unix.IN_MOVE | unix.IN_CREATE | unix.IN_DELETE

// toolFolder matches the folders that tools create for themselves, and reuse the next time.
var toolFolder = regexp.MustCompile(`^\.|^__pycache__$|\.egg-info$`)

// Observer watches the uploaded files with inotify while a setup script runs.
type Observer struct {
	dir        string
	record     Record
	inotify    *os.File
	folders    map[uint32]string
	created    []string
	isComplete bool
	stopped    chan struct{}
}

// Observe starts watching. earlier is the record of the pod's last setup, if any. What that one used still
// counts, because an incremental build opens only some of its sources.
func Observe(task Task, earlier *Record) *Observer {
	o := &Observer{dir: task.Dir, folders: map[uint32]string{}, stopped: make(chan struct{})}
	o.record = Record{variables: task.Variables, versions: map[string]version{}, used: map[string]bool{}}
	if len(task.Paths) > maxEntries {
		return o
	}
	root, err := os.OpenRoot(task.Dir)
	if err != nil {
		return o
	}
	defer root.Close()
	folders := []string{"."}
	for name, isFile := range task.Paths {
		o.record.versions[name] = versionOf(root, name, false)
		if !isFile {
			folders = append(folders, name)
		}
	}
	if earlier != nil {
		o.record.madeFolders = earlier.madeFolders
		for name := range earlier.used {
			o.markUsed(name)
		}
	}
	if len(folders) <= maxFolders {
		o.watch(folders)
	}
	return o
}

func (o *Observer) watch(folders []string) {
	descriptor, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		return
	}
	o.inotify, o.isComplete = os.NewFile(uintptr(descriptor), "inotify"), true
	for _, name := range folders {
		watch, err := unix.InotifyAddWatch(descriptor, o.dir+"/"+name, watchedEvents|unix.IN_DONT_FOLLOW)
		o.folders[uint32(watch)] = name
		o.isComplete = o.isComplete && err == nil
	}
	go func() {
		defer close(o.stopped)
		buffer := make([]byte, 1<<20) // This holds a full queue of short names.
		for {
			count, err := o.inotify.Read(buffer)
			if err != nil {
				break
			}
			o.handle(buffer[:count])
		}
		// Read the backlog only once, because a program in the background could keep adding to it.
		if count, err := unix.Read(descriptor, buffer); err == nil {
			o.handle(buffer[:count])
			o.isComplete = o.isComplete && count < len(buffer)-unix.PathMax
		}
	}()
}

func (o *Observer) handle(events []byte) {
	for len(events) >= unix.SizeofInotifyEvent {
		watch, mask := binary.NativeEndian.Uint32(events), binary.NativeEndian.Uint32(events[4:])
		end := unix.SizeofInotifyEvent + binary.NativeEndian.Uint32(events[12:])
		base := strings.TrimRight(string(events[unix.SizeofInotifyEvent:end]), "\x00")
		name := path.Join(o.folders[watch], base)
		events = events[end:]
		o.isComplete = o.isComplete && mask&unix.IN_Q_OVERFLOW == 0
		// The agent and the kubelet also open folders, to measure their size, and an event does not say who did.
		if mask != unix.IN_OPEN|unix.IN_ISDIR {
			o.markUsed(name)
		}
		if mask == unix.IN_CREATE|unix.IN_ISDIR && !toolFolder.MatchString(base) && len(o.created) < maxFolders {
			o.created = append(o.created, name)
		}
	}
}

func (o *Observer) markUsed(name string) {
	if _, isUploaded := o.record.versions[name]; isUploaded {
		o.record.used[name] = true
	}
}

// Stop ends the observation. Call it once, when the script has ended.
func (o *Observer) Stop() *Record {
	if o.inotify != nil {
		_ = o.inotify.SetReadDeadline(time.Now())
		<-o.stopped
		_ = o.inotify.Close()
	}
	record := o.record
	root, err := os.OpenRoot(o.dir)
	if err == nil {
		defer root.Close()
	}
	if err != nil || !o.isComplete {
		record.versions = nil
		return &record
	}
	for _, name := range o.created {
		record.madeFolders = record.madeFolders || versionOf(root, name, false).mode.IsDir()
	}
	bySize := func(a, b string) int { return cmp.Compare(record.versions[a].size, record.versions[b].size) }
	var total int64
	for _, name := range slices.SortedFunc(maps.Keys(record.used), bySize) {
		total += versionOf(root, name, false).size
		// A file that the script has patched counts as patched, because the next upload undoes that. One that it
		// has deleted, such as an unpacked archive, counts as it was uploaded.
		if now := versionOf(root, name, total <= maxHashedBytes); now != (version{}) {
			record.versions[name] = now
		}
	}
	return &record
}
