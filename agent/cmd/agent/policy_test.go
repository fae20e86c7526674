package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"dekuper.io/agent/internal/task"
	"dekuper.io/agent/internal/userland/stats"
)

func TestNothingFromTheImageRunsUntilTheNetworkPolicyIsConfirmed(t *testing.T) {
	programs := t.TempDir()
	trace := filepath.Join(programs, "has-run")
	script := fmt.Sprintf("#!/bin/sh\n: >%s\ncase $1 in -L) echo 'GPU 0: Tesla T4 (UUID: GPU-a)';; *uuid*) echo GPU-a, 15360;; esac", trace)
	must(t, os.WriteFile(filepath.Join(programs, "nvidia-smi"), []byte(script), 0o755))
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))
	t.Setenv("DEKUPER_GPUS", "1")
	t.Setenv("DEKUPER_AWAIT_POLICY", "true")
	p := startWorker(t)
	canary, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer canary.Close()

	_, refusal := p.call("POST", "/start", fields{"attempt": 1, "runSeconds": 60, "command": []string{"nvidia-smi"}})
	equal(t, "the start is refused: "+refusal, strings.Contains(refusal, "network policy is not in force"), true)
	status, _ := p.call("POST", "/exec?argv=nvidia-smi", nil)
	equal(t, "a shell's status", status, http.StatusConflict)
	_, answer := p.call("GET", "/canary?address="+canary.Addr().String(), nil)
	equal(t, "the canary", strings.TrimSpace(answer), `{"reached":true}`)
	equal(t, "ready", p.waitFor(func(state task.State) bool { return state.AwaitsPolicy }).Ready, false)
	_, err = os.Stat(trace)
	equal(t, "nvidia-smi has not run", os.IsNotExist(err), true)

	p.call("POST", "/isolated", nil)
	state := p.waitFor(func(state task.State) bool { return state.Ready })
	equal(t, "the GPUs", fmt.Sprint(state.GPUs), fmt.Sprint([]stats.Device{{UUID: "GPU-a", Name: "Tesla T4", MemoryMiB: 15360}}))
	equal(t, "the architecture", state.Architecture, runtime.GOARCH)
}
