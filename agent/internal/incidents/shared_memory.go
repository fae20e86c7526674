package incidents

import (
	"regexp"
	"sync"
	"syscall"
	"time"
)

// A tmpfs counts no failed writes, and a process that dies of one frees its segment at once. So the watch samples
// /dev/shm, and the less room is left, the more often. That catches the rise, but not always the peak, and a request
// for more than the whole size leaves no trace at all. The symptoms of the failure decide those cases.
const (
	fillBytesPerSecond = 4 << 30
	minSampleInterval  = 5 * time.Millisecond
	maxSampleInterval  = time.Second

	// /dev/shm counts as full if less than one part in this many is free.
	fullBelowParts = 50
	tmpfsMagic     = 0x01021994
	exitBusError   = 128 + int(syscall.SIGBUS)
)

var (
	// A failed write to a mapping is a SIGBUS, and any other is ENOSPC. Both can have other causes.
	sharedMemorySymptom = regexp.MustCompile(`(?i)bus error|SIGBUS|No space left on device`)
	// torch names its segments /torch_PID_…, and NCCL and the shells name the folder.
	sharedMemoryRefusal = regexp.MustCompile(`(</torch_|/dev/shm/).*No space left on device|No space left on device.*/dev/shm/`)
)

// SharedMemoryUse says when /dev/shm was last seen at these levels.
type SharedMemoryUse struct{ HalfFullAt, FullAt time.Time }

// SharedMemory watches a container's /dev/shm.
type SharedMemory struct {
	lock sync.Mutex
	use  SharedMemoryUse
}

// Watch samples the folder for ever. It returns at once if the folder is no tmpfs, as on a light cluster.
func (m *SharedMemory) Watch(folder string) {
	for {
		var facts syscall.Statfs_t
		if syscall.Statfs(folder, &facts) != nil || facts.Type != tmpfsMagic || facts.Blocks == 0 {
			return
		}
		time.Sleep(m.record(facts.Bavail*uint64(facts.Bsize), facts.Blocks*uint64(facts.Bsize), time.Now()))
	}
}

// record takes a sample in bytes, and returns the time until the next one.
func (m *SharedMemory) record(free, size uint64, now time.Time) time.Duration {
	m.lock.Lock()
	defer m.lock.Unlock()
	if free <= size/2 {
		m.use.HalfFullAt = now
	}
	if free < size/fullBelowParts {
		m.use.FullAt = now
		return maxSampleInterval
	}
	untilFull := time.Duration(float64(free) / fillBytesPerSecond * float64(time.Second))
	return min(max(untilFull/2, minSampleInterval), maxSampleInterval)
}

// Use returns what has been seen so far.
func (m *SharedMemory) Use() SharedMemoryUse {
	m.lock.Lock()
	defer m.lock.Unlock()
	return m.use
}

// FailedCommand is what else is known about a command that has failed.
type FailedCommand struct {
	ExitCode   int
	BeganAt    time.Time
	LastOutput []byte
	// LastOutputAt stands for the time of the failure, because a DataLoader whose worker lacks room hangs.
	LastOutputAt time.Time
}

// Incidents reports a /dev/shm that was full shortly before the command failed.
func (u SharedMemoryUse) Incidents(command FailedCommand) List {
	isRecent := func(at time.Time) bool {
		return at.After(command.BeganAt) && command.LastOutputAt.Sub(at) < survivedAfter
	}
	hasSymptom := command.ExitCode == exitBusError || sharedMemorySymptom.Match(command.LastOutput)
	if isRecent(u.FullAt) || (isRecent(u.HalfFullAt) && hasSymptom) || sharedMemoryRefusal.Match(command.LastOutput) {
		return List{{Kind: SharedMemoryFull, Count: 1}}
	}
	return nil
}
