//go:build gpu

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The check of `scripts/gpu-check`: the agent runs the example train-ddp on all GPUs of this machine, where torch uses NCCL.
func TestGPUsTrainThroughTheAgent(t *testing.T) {
	gpus, err := exec.Command("nvidia-smi", "--query-gpu=name,memory.total,driver_version", "--format=csv,noheader").CombinedOutput()
	if err != nil {
		t.Fatalf("This machine has no NVIDIA GPU, or no driver for it: nvidia-smi fails (%v). %s", err, gpus)
	}
	const question = `import torch; print(torch.__version__, "" if torch.cuda.is_available() else "sees no GPU")`
	torch, err := exec.Command("python3", "-c", question).CombinedOutput()
	if err != nil || strings.Contains(string(torch), "sees no GPU") {
		t.Fatalf("python3 needs a PyTorch that can use the GPU. It says:\n%s", torch)
	}
	t.Logf("GPUs:\n%storch %s", gpus, torch)

	script, err := os.ReadFile("../../../examples/train-ddp/train.py")
	must(t, err)
	p := startPod(t)
	must(t, os.WriteFile(filepath.Join(p.root.Input(), "train.py"), script, 0o644))
	p.start(1, "cd input && exec python3 -m torch.distributed.run --standalone --nproc-per-node gpu train.py", fields{
		"runSeconds": 300,
		"env": fields{
			"NCCL_DEBUG": "VERSION", "DEKUPER_OUTPUT_DIR": p.root.Output(), "CHECKPOINT_DIR": p.root.Checkpoint(),
		},
	})
	log := p.log()
	t.Log(log)
	if state := p.end(); state.ExitCode == nil || *state.ExitCode != 0 {
		t.Fatalf("The training failed: %+v", state)
	}
	if status, text := p.call("GET", "/stats", nil); strings.Count(text, `"loadPercent"`) != strings.Count(string(gpus), "\n") {
		t.Errorf("The agent's figures do not have all GPUs: %d %s", status, text)
	}
	if !strings.Contains(log, "NCCL version") || !strings.Contains(log, "step 200") {
		t.Error("The training did not use NCCL, or did not come to its last step.")
	}
}
