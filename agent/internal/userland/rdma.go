package userland

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"syscall"
)

// rlimitMemlock is RLIMIT_MEMLOCK, which package syscall does not define.
const rlimitMemlock = 8

// allowLockedMemory raises the soft limit on locked memory to the hard limit set by the container runtime.
// Only the machine's owner can raise the hard limit.
func allowLockedMemory() {
	var limit syscall.Rlimit
	if syscall.Getrlimit(rlimitMemlock, &limit) == nil {
		limit.Cur = limit.Max
		_ = syscall.Setrlimit(rlimitMemlock, &limit)
	}
}

// CheckRDMA checks that the container has RDMA only if the task ordered it. If isOrdered is true, NCCL must
// be able to use InfiniBand or RoCE. Otherwise no RDMA device may be present, because RDMA bypasses network
// policies. root is the folder that contains /dev.
func CheckRDMA(root string, isOrdered bool) error {
	if !isOrdered {
		if devices, _ := os.ReadDir(filepath.Join(root, "dev", "infiniband")); len(devices) > 0 {
			return errors.New(
				"it has RDMA devices that were not ordered; the provider must set MOFED_ENABLED=false for NVIDIA's device plugin",
			)
		}
		return nil
	}
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(rlimitMemlock, &limit); err != nil {
		return err
	}
	return checkRDMA(root, limit.Max)
}

func checkRDMA(root string, lockedBytes uint64) error {
	paths, _ := filepath.Glob(filepath.Join(root, "dev", "infiniband", "uverbs*"))
	if len(paths) == 0 {
		return errors.New("it has no RDMA device")
	}
	for _, path := range paths {
		// A simulated RDMA device is a regular file, and needs no locked memory.
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			continue
		}
		device, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return fmt.Errorf("it cannot use its RDMA device: %w", err)
		}
		device.Close()
		if lockedBytes != math.MaxUint64 {
			return fmt.Errorf("RDMA needs unlimited locked memory, and the provider allows %d KiB", lockedBytes>>10)
		}
	}
	return nil
}
