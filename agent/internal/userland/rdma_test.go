package userland

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
)

func TestRDMANeedsADeviceAndUnlimitedLockedMemory(t *testing.T) {
	for name, given := range map[string]struct {
		device  string
		locked  uint64
		problem string
	}{
		"all is there":   {"/dev/null", math.MaxUint64, "<nil>"},
		"usual limit":    {"/dev/null", 8 << 20, "RDMA needs unlimited locked memory, and the provider allows 8192 KiB"},
		"no device":      {"", math.MaxUint64, "it has no RDMA device"},
		"does not open":  {"missing", math.MaxUint64, "it cannot use its RDMA device"},
		"only simulated": {os.Args[0], 8 << 20, "<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			folder := filepath.Join(root, "dev", "infiniband")
			err := os.MkdirAll(folder, 0o755)
			if err == nil && given.device != "" {
				err = os.Symlink(given.device, filepath.Join(folder, "uverbs0"))
			}
			if err != nil {
				t.Fatal(err)
			}
			if problem := fmt.Sprint(checkRDMA(root, given.locked)); !strings.HasPrefix(problem, given.problem) {
				t.Errorf("got %q, wanted %q", problem, given.problem)
			}
		})
	}
}

func TestACommandMayLockAllThatTheRuntimeAllows(t *testing.T) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(rlimitMemlock, &limit); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(rlimitMemlock, &syscall.Rlimit{Cur: 0, Max: limit.Max}); err != nil {
		t.Fatal(err)
	}
	allowLockedMemory()
	if err := syscall.Getrlimit(rlimitMemlock, &limit); err != nil || limit.Cur != limit.Max {
		t.Errorf("the limit is %+v: %v", limit, err)
	}
}

func TestRDMADevicesAreRefusedUnlessOrdered(t *testing.T) {
	root := t.TempDir()
	if err := CheckRDMA(root, false); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(root, fstest.MapFS{"dev/infiniband/uverbs0": {}}); err != nil {
		t.Fatal(err)
	}
	if err := CheckRDMA(root, true); err != nil {
		t.Fatal(err)
	}
	if problem := fmt.Sprint(CheckRDMA(root, false)); !strings.Contains(problem, "not ordered") {
		t.Fatal(problem)
	}
}
