package stats

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"
)

func TestBothVersionsOfControlGroupsAreRead(t *testing.T) {
	for version, files := range map[string]map[string]string{
		"2": {
			"cpu.stat": "usage_usec 2500000\nuser_usec 1\n", "memory.current": "3000\n", "memory.max": "8000\n",
			"memory.stat": "anon 1\ninactive_file 1000\n",
		},
		"1": {
			"cpuacct/cpuacct.usage": "2500000000\n", "memory/memory.usage_in_bytes": "3000\n",
			"memory/memory.limit_in_bytes": "8000\n", "memory/memory.stat": "inactive_file 7\ntotal_inactive_file 1000\n",
		},
	} {
		dir := t.TempDir()
		for name, text := range files {
			os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755)
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var got Stats
		got.readGroup(dir)
		if wanted := (Stats{CPUMillis: 2500, MemoryBytes: 2000, MemoryLimitBytes: 8000}); !reflect.DeepEqual(got, wanted) {
			t.Errorf("version %s: got %+v, wanted %+v", version, got, wanted)
		}
	}
}

func TestInputIsTheLatestReadFromATerminalAndNotItsOutput(t *testing.T) {
	dir := t.TempDir()
	for name, readAt := range map[string]int64{"0": 100, "12": 300, "ptmx": 900} {
		path := filepath.Join(dir, name)
		os.WriteFile(path, nil, 0o600)
		os.Chtimes(path, time.Unix(readAt, 0), time.Unix(500, 0))
	}
	if got := lastInput(dir); got != 300_000 {
		t.Errorf("got %d", got)
	}
}

func TestVolumesAreThePodsOwnOnDisk(t *testing.T) {
	const mounts = `1 2 0:1 / / ro - overlay overlay rw
3 1 8:1 /kubelet/pods/9/volumes/kubernetes.io~empty-dir/bin /dekuper/bin ro - ext4 /dev/sda1 rw
4 1 8:1 /kubelet/pods/9/volumes/kubernetes.io~empty-dir/output /output rw - ext4 /dev/sda1 rw
5 1 8:1 /kubelet/pods/9/volumes/kubernetes.io~empty-dir/output /again rw - ext4 /dev/sda1 rw
6 1 0:9 / /dev/shm rw - tmpfs tmpfs rw
`
	if got := volumes(mounts); !reflect.DeepEqual(got, []string{"/output"}) {
		t.Errorf("got %q", got)
	}
}

func TestGPUsAreReadFromNvidiaSmi(t *testing.T) {
	got := parseGPUs("NVIDIA H200, 87, 1024, 143771\nNVIDIA H200, [N/A], 0, 143771\n")
	wanted := []GPU{{"NVIDIA H200", 87, 1 << 30, 143771 << 20, false, Limits{}}, {"NVIDIA H200", 0, 0, 143771 << 20, true, Limits{}}}
	if !reflect.DeepEqual(got, wanted) {
		t.Errorf("got %+v, wanted %+v", got, wanted)
	}
}
