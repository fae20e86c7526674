package stats

import (
	"runtime"
	"syscall"
	"time"
	"unsafe"
)

// statxSyscallNumber is the number of statx(2), which package syscall does not define. It is 0 on
// architectures other than amd64 and arm64.
var statxSyscallNumber = map[string]uintptr{"amd64": 332, "arm64": 291}[runtime.GOARCH]

// These are AT_FDCWD, AT_SYMLINK_NOFOLLOW and STATX_BTIME from the kernel's headers.
const (
	atFDCWD           = -100
	atSymlinkNoFollow = 0x100
	statxBirthTime    = 0x800
)

// statxResult has the fields of `struct statx` that tell when a file was created.
type statxResult struct {
	mask             uint32
	_                [76]byte
	birthSeconds     int64
	birthNanoseconds uint32
	_                [164]byte
}

// IsCreatedSince reports whether a file was created after the given time. Checking ctime is not enough,
// because ctime also changes when an image's files are shared through hard links.
func IsCreatedSince(path string, stat *syscall.Stat_t, since time.Time) bool {
	if !time.Unix(stat.Ctim.Unix()).After(since) {
		return false
	}
	if name, err := syscall.BytePtrFromString(path); err == nil && statxSyscallNumber != 0 {
		var result statxResult
		dirFD := atFDCWD
		_, _, errno := syscall.Syscall6(
			statxSyscallNumber,
			uintptr(dirFD),
			uintptr(unsafe.Pointer(name)),
			atSymlinkNoFollow,
			statxBirthTime,
			uintptr(unsafe.Pointer(&result)),
			0,
		)
		if errno == 0 && result.mask&statxBirthTime != 0 {
			return time.Unix(result.birthSeconds, int64(result.birthNanoseconds)).After(since)
		}
	}
	// The file system records no birth time, so fall back to the modification time.
	return time.Unix(stat.Mtim.Unix()).After(since)
}
