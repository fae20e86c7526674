package main

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"dekuper.io/agent/internal/task"
)

// fakeTorchSource imitates the parts of PyTorch that package torchcheck uses.
// test/integration/torch-check.ts tests the real library.
const fakeTorchSource = `import os, types
__version__ = "2.9.0"
space = types.SimpleNamespace
version = space(cuda=os.environ.get("BUILT_FOR"))
cuda = space(is_available=lambda: "WORKS" in os.environ)
autograd = space(backward=lambda: None)
nn = space(modules=space(module=space(register_module_forward_pre_hook=lambda hook: None)))
`

// fakeDriverSource imitates a libcuda that supports CUDA 12.4.
const fakeDriverSource = `#include <stdlib.h>
int cuDriverGetVersion(int *version) { *version = 12040; return 0; }
int cuInit(unsigned flags) { return getenv("DRIVER_ERROR") ? atoi(getenv("DRIVER_ERROR")) : 0; }
`

const deviceChoiceScript = `import torch
print("on", "cuda" if torch.cuda.is_available() else "cpu", torch.cuda.is_available.__code__.co_name)
`

// startTorchPod starts a pod that has a GPU, the script train.py and a fake torch package.
func startTorchPod(t *testing.T, isSimulated bool) *pod {
	t.Helper()
	requireCommand(t, "gcc with the C library", "echo '#include <stdlib.h>' | cc -E -")
	requireCommand(t, "Python 3", "PATH=/usr/bin:/bin python3 -V")
	p := startPod(t)
	at := func(path string) string { return filepath.Join(string(p.root), path) }
	for _, folder := range []string{"dev", "own", "torch"} {
		must(t, os.Mkdir(at(folder), 0o755))
	}
	for path, text := range map[string]string{
		"torch/__init__.py": fakeTorchSource, "train.py": deviceChoiceScript, "driver.c": fakeDriverSource, "own/sitecustomize.py": "print('own')",
	} {
		must(t, os.WriteFile(at(path), []byte(text), 0o644))
	}
	must(t, exec.Command("cc", "-shared", "-fPIC", "-o", at("libcuda.so.1"), at("driver.c")).Run())
	if isSimulated {
		must(t, os.WriteFile(at("dev/nvidia0"), []byte("{}"), 0o644))
	} else {
		must(t, os.Symlink(os.DevNull, at("dev/nvidia0")))
	}
	return p
}

func (p *pod) runTorch(script string, more fields) task.State {
	p.t.Helper()
	env := fields{"HOME": string(p.root), "LD_LIBRARY_PATH": string(p.root), "PATH": "/usr/bin:/bin", agentVariable: "1"}
	maps.Copy(env, more)
	command := []string{"sh", "-c", script}
	if env["DEKUPER_SETUP"] != nil {
		command = append([]string{p.root.Agent(), "-root", string(p.root), "setup"}, command...)
	}
	p.start(1, "", fields{"command": command, "env": env})
	return p.end()
}

func TestACommandEndsWithTheCauseIfItsTorchSeesNoGPU(t *testing.T) {
	for name, wanted := range map[string]struct {
		script          string
		env             fields
		reason, message string
	}{
		"a build for the CPU":   {"python3 train.py", nil, "no-gpu-cpu-build", "is a build for the CPU"},
		"a hidden failure":      {"python3 train.py 2>&1 | cat >log; echo on and on", nil, "no-gpu-cpu-build", "torch 2.9.0"},
		"another PYTHONPATH":    {"PYTHONPATH=. python3 train.py", nil, "no-gpu-cpu-build", "torch 2.9.0"},
		"no folder of the user": {"python3 -s train.py", fields{"DEKUPER_SETUP": "export PYTHONPATH=."}, "no-gpu-cpu-build", "torch 2.9.0"},
		"an old driver":         {"python3 train.py", fields{"BUILT_FOR": "13.0"}, "no-gpu-old-driver", "built for CUDA 13.0, and the driver runs only 12.4"},
		"a failing driver":      {"python3 train.py", fields{"BUILT_FOR": "12.8", "DRIVER_ERROR": "802"}, "no-gpu", "CUDA error 802"},
		"a GPU that is not there": {
			"CUDA_VISIBLE_DEVICES=3 python3 train.py", fields{"BUILT_FOR": "12.8", "DRIVER_ERROR": "100"}, "no-gpu", "CUDA_VISIBLE_DEVICES=3",
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := startTorchPod(t, false)
			state := p.runTorch(wanted.script, wanted.env)
			equal(t, "reason", state.Reason, wanted.reason)
			equal(t, "exit code", *state.ExitCode, 69)
			if log := p.log(); !strings.HasPrefix(log, "dekuper: torch sees none") || !strings.Contains(log, wanted.message) {
				t.Errorf("the log is %q", log)
			}
		})
	}
}

func TestACommandGoesOnIfItsTorchWorksOrIsNotMeantForTheGPUs(t *testing.T) {
	for name, wanted := range map[string]struct {
		script      string
		env         fields
		isSimulated bool
		log         string
	}{
		"a driver of the same major version leaves torch untouched": {"python3 train.py", fields{"BUILT_FOR": "12.8", "WORKS": "1"}, false, "on cuda <lambda>\n"},
		"simulated GPUs":          {"python3 train.py", nil, true, "on cpu <lambda>\n"},
		"hidden GPUs":             {"CUDA_VISIBLE_DEVICES= python3 train.py", nil, false, "on cpu checked_is_available\n"},
		"the check is turned off": {"DEKUPER_TORCH_CHECK= python3 train.py", nil, false, "on cpu <lambda>\n"},
		"only an import":          {"python3 -c 'import torch; print(1)'", nil, false, "1\n"},
		"beside JAX":              {"touch jax.py; python3 -c 'import jax, train'", nil, false, "on cpu checked_is_available\n"},
		"in the setup":            {"echo command", fields{"DEKUPER_SETUP": "python3 train.py"}, false, "on cpu <lambda>\ncommand\n"},
		"a later sitecustomize":   {"PYTHONPATH=$PYTHONPATH:own python3 -c 'print(1)'", nil, false, "own\n1\n"},
	} {
		t.Run(name, func(t *testing.T) {
			p := startTorchPod(t, wanted.isSimulated)
			equal(t, "success", p.runTorch(wanted.script, wanted.env).HasSucceeded(), true)
			equal(t, "log", p.log(), wanted.log)
		})
	}
}

func TestACommandMayHaveTheExitCodeOfTheTorchCheck(t *testing.T) {
	equal(t, "reason", startTorchPod(t, false).runTorch("exit 69", nil).Reason, "exited")
}
