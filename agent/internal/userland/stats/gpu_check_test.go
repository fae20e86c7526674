package stats

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

const twoGPUs = `GPU 0: NVIDIA H100 80GB HBM3 (UUID: GPU-a)\nGPU 1: NVIDIA H100 80GB HBM3 (UUID: GPU-b)\n`

func TestGPUsAreCountedAndTheirHealthIsChecked(t *testing.T) {
	answers := func(list, faults string) string {
		return fmt.Sprintf(`if [ "$1" = -L ]; then printf '%s'; else printf '%s'; fi`, list, faults)
	}
	for name, given := range map[string]struct {
		script  string
		devices int
		problem string
	}{
		"healthy":         {script: answers(twoGPUs, `0\n[N/A]\n`), problem: "<nil>"},
		"one is missing":  {script: answers(`GPU 0: T4 (UUID: GPU-a)\n`, `0\n`), devices: 2, problem: "it sees 1 of 2 GPUs"},
		"two slices":      {script: answers(`GPU 0: A100 (UUID: GPU-a)\n  MIG 1g.5gb Device 0: (UUID: MIG-a)\n  MIG 1g.5gb Device 1: (UUID: MIG-b)\n`, `0\n`), problem: "<nil>"},
		"memory errors":   {script: answers(twoGPUs, `0\n3\n`), problem: "GPU 1 has 3 uncorrected memory errors"},
		"needs a reset":   {script: answers(twoGPUs, `[GPU requires reset]\n0\n`), problem: "GPU 0 reports [GPU requires reset]"},
		"driver refuses":  {script: `echo 'Failed to initialize NVML: Unknown Error'; exit 255`, problem: "nvidia-smi says: Failed to initialize NVML: Unknown Error"},
		"only devices":    {devices: 2, problem: "<nil>"},
		"nothing at all":  {problem: "it sees 0 of 2 GPUs"},
		"lacks a library": {script: "exit 127", devices: 2, problem: "<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			t.Setenv("PATH", root)
			files := map[string]string{"dev/nvidiactl": ""}
			for i := range given.devices {
				files[fmt.Sprint("dev/nvidia", i)] = ""
			}
			if given.script != "" {
				files["nvidia-smi"] = "#!/bin/sh\n" + given.script
			}
			os.Mkdir(filepath.Join(root, "dev"), 0o755)
			for path, text := range files {
				if err := os.WriteFile(filepath.Join(root, path), []byte(text), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			if _, problem := CheckGPUs(root, 2); fmt.Sprint(problem) != given.problem {
				t.Errorf("got %q, wanted %q", problem, given.problem)
			}
		})
	}
}

func TestGPUsThatAnotherProgramUsesAreFound(t *testing.T) {
	for name, given := range map[string]struct{ rows, problem string }{
		"idle, with a display": {`1, 0, Disabled\n700, 3, [N/A]`, "<nil>"},
		"memory is taken":      {`1, 0, Disabled\n78000, 0, Disabled`, "GPU 1 has 78000 MiB in use outside Kubernetes"},
		"small but busy":       {`600, 95, [N/A]`, "GPU 0 has 600 MiB in use outside Kubernetes"},
		"driver starts":        {`0, 100, Disabled`, "<nil>"},
		"another MIG slice":    {`9000, [N/A], Enabled`, "<nil>"},
		"no figures":           {`[N/A], [N/A], [N/A]`, "<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			t.Setenv("PATH", root)
			script := fmt.Sprintf("#!/bin/sh\nprintf '%s'", given.rows)
			if err := os.WriteFile(filepath.Join(root, "nvidia-smi"), []byte(script), 0o755); err != nil {
				t.Fatal(err)
			}
			if problem := fmt.Sprint(CheckGPUsIdle(1024)); problem != given.problem {
				t.Errorf("got %q, wanted %q", problem, given.problem)
			}
		})
	}
}

func TestGPUsAreMeasured(t *testing.T) {
	const mixed = `GPU 0: NVIDIA GeForce RTX 4090 (UUID: GPU-a)\nGPU 1: NVIDIA T400 (UUID: GPU-b)\n`
	for name, given := range map[string]struct{ list, memory, visible, devices string }{
		"mixed cards":    {mixed, `GPU-a, 24564\nGPU-b, 2048`, "", "[{GPU-a NVIDIA GeForce RTX 4090 24564 false 8.9 {0 0 false}} {GPU-b NVIDIA T400 2048 false 7.5 {0 0 false}}]"},
		"assigned by ID": {mixed, `GPU-b, 2048`, "GPU-b", "[{GPU-b NVIDIA T400 2048 false 7.5 {0 0 false}}]"},
		"listed twice":   {`GPU 0: T4 (UUID: GPU-a)\nGPU 1: T4 (UUID: GPU-a)\n`, `GPU-a, 15360`, "0,1", "[{GPU-a T4 15360 false 8.9 {0 0 false}}]"},
		"unified memory": {`GPU 0: NVIDIA GB10 (UUID: GPU-a)\n`, `GPU-a, [N/A]`, "", "[{GPU-a NVIDIA GB10 0 false 8.9 {0 0 false}}]"},
		"a slice":        {`GPU 0: A100 (UUID: GPU-a)\n  MIG 1g.5gb      Device  0: (UUID: MIG-a)\n`, `GPU-a, 40960`, "", "[{MIG-a A100 0 true 8.9 {0 0 false}}]"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			t.Setenv("PATH", root)
			t.Setenv("CUDA_VISIBLE_DEVICES", given.visible)
			script := fmt.Sprintf("#!/bin/sh\ncase $1 in -L) printf '%s';; *compute_cap*) printf 'GPU-a, 8.9\\nGPU-b, 7.5';; *uuid*) printf '%s';; esac", given.list, given.memory)
			if err := os.WriteFile(filepath.Join(root, "nvidia-smi"), []byte(script), 0o755); err != nil {
				t.Fatal(err)
			}
			if devices, err := CheckGPUs(root, 1); err != nil || fmt.Sprint(devices) != given.devices {
				t.Errorf("got %v, %v; wanted %s", devices, err, given.devices)
			}
		})
	}
}
