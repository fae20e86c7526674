package sealed

import (
	"fmt"
	"maps"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// A read lease (fcntl(2)) gives copy-on-write on any local file system. When a program opens a leased file
// for writing, the kernel blocks the program and signals the agent. The agent copies the file, and then ends
// the lease.

// leasedFiles holds the versions whose leases are not being broken yet. It is searched on each SIGIO, because
// the signal does not say which lease is affected.
var leasedFiles = struct {
	sync.Mutex
	holders map[*preserved]*holder
}{holders: map[*preserved]*holder{}}

// leaseBreakTime returns how long the kernel blocks a writer before it revokes a lease.
var leaseBreakTime = sync.OnceValue(func() time.Duration {
	seconds := 0
	text, _ := os.ReadFile("/proc/sys/fs/lease-break-time")
	if _, _ = fmt.Sscan(string(text), &seconds); seconds <= 0 {
		seconds = 45
	}
	return time.Duration(seconds) * time.Second
})

var startLeaseBreakHandler = sync.OnceFunc(func() {
	leaseBreaks := make(chan os.Signal, 1)
	signal.Notify(leaseBreaks, syscall.SIGIO)
	go func() {
		for range leaseBreaks {
			leasedFiles.Lock()
			holders := maps.Clone(leasedFiles.holders)
			leasedFiles.Unlock()
			for version, owner := range holders {
				version.lock.RLock()
				if version.isLeased {
					if lease, _ := fcntl(version.original, syscall.F_GETLEASE, 0); lease != syscall.F_RDLCK {
						version.untrackLease()
						go version.yieldToWriter(version.original, owner)
					}
				}
				version.lock.RUnlock()
			}
		}
	}()
})

func fcntl(file *os.File, command, argument int) (result int, err error) {
	err = withDescriptor(file, func(descriptor int) error {
		value, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(descriptor), uintptr(command), uintptr(argument))
		if result = int(value); errno != 0 {
			return errno
		}
		return nil
	})
	return result, err
}

// withDescriptor calls use with the file's descriptor, which stays valid even if the file is closed meanwhile.
func withDescriptor(file *os.File, use func(descriptor int) error) (result error) {
	raw, err := file.SyscallConn()
	if err == nil {
		err = raw.Control(func(descriptor uintptr) { result = use(int(descriptor)) })
	}
	if err != nil {
		return err
	}
	return result
}

// takeLease returns EAGAIN if a program has the file open for writing. The caller must hold p.lock.
func (p *preserved) takeLease(owner *holder) error {
	startLeaseBreakHandler()
	leasedFiles.Lock()
	defer leasedFiles.Unlock()
	_, err := fcntl(p.original, syscall.F_SETLEASE, syscall.F_RDLCK)
	if p.isLeased = err == nil; p.isLeased {
		leasedFiles.holders[p] = owner
	}
	return err
}

// endLease reverses takeLease. The caller must hold p.lock.
func (p *preserved) endLease() {
	if p.isLeased {
		p.untrackLease()
		_, _ = fcntl(p.original, syscall.F_SETLEASE, syscall.F_UNLCK)
		p.isLeased = false
	}
}

func (p *preserved) untrackLease() {
	leasedFiles.Lock()
	defer leasedFiles.Unlock()
	delete(leasedFiles.holders, p)
}

// yieldToWriter copies the bytes that are still needed, and then unblocks the writer.
func (p *preserved) yieldToWriter(original *os.File, owner *holder) {
	done := make(chan struct{})
	defer close(done)
	go p.outlastLease(owner.task, done)

	preservedVersions.Lock()
	p.unshare()
	from := p.unread.Load()
	if p.wasShared {
		from = 0
	}
	preservedVersions.Unlock()
	local, err := newLocalCopy(owner.spare)
	if err == nil {
		err = local.fill(original, from, p.version.size)
	}
	if err != nil {
		local.release()
		local = nil
	}
	p.lock.RLock()
	mustWait := err != nil && p.isLeased && p.isCommitted.Load()
	p.lock.RUnlock()
	if mustWait {
		owner.task.warn("The command waits to overwrite %s until its commit is copied, because %v.", original.Name(), err)
		<-p.closed
	}

	p.lock.Lock()
	defer p.lock.Unlock()
	switch {
	case p.original == nil:
		local.release()
	case err != nil:
		p.failure = fmt.Errorf("it was overwritten, and %w", err)
		p.endLease()
	default:
		p.closeOriginal()
		p.local, p.firstByte = local, from
	}
}

// outlastLease pauses the task before the kernel revokes a lease, and resumes the task when done is closed.
func (p *preserved) outlastLease(task Task, done <-chan struct{}) {
	select {
	case <-done:
		return
	case <-time.After(leaseBreakTime() * 2 / 3):
	}
	if resume, isPaused := task.pause(); isPaused {
		<-done
		resume()
		return
	}
	select {
	case <-done:
	case <-time.After(leaseBreakTime() / 3):
		p.lock.Lock()
		defer p.lock.Unlock()
		p.failure = errChanged
	}
}
