// Command agent is the one program of Dekuper's that runs inside a task's pods. README.md says what its subcommands do.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"dekuper.io/agent/internal/commit"
	"dekuper.io/agent/internal/container"
	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/remote"
	"dekuper.io/agent/internal/serve"
	"dekuper.io/agent/internal/sessions/sshd"
	"dekuper.io/agent/internal/slurm"
	"dekuper.io/agent/internal/strict"
	"dekuper.io/agent/internal/unconfined"
	"dekuper.io/agent/internal/userland"
	"dekuper.io/agent/internal/userland/pyhooks"
	"dekuper.io/agent/internal/userland/stats"
)

const usage = "usage: agent init | run | serve | connect | rsh HOST COMMAND..."

func main() {
	executable, _ := os.Executable()
	unconfined.IgnoreInContainer(os.Getpid(), executable)
	if name := filepath.Base(os.Args[0]); slurm.IsCommand(name) {
		root := strings.TrimSuffix(executable, paths.Root("/").Agent())
		os.Exit(slurm.Run(paths.Root(cmp.Or(root, "/")), name, os.Args[1:]))
	}
	root := flag.String("root", cmp.Or(os.Getenv(unconfined.RootVariable), "/"), "folder under which all paths lie")
	peers := flag.String("peers", ":"+remote.Port, "address where `serve` waits for the agents of the same run")
	if filepath.Base(os.Args[0]) == commit.Command {
		os.Args = slices.Insert(os.Args, 1, "commit")
	}
	flag.Parse()
	code, err := run(paths.Root(*root), *peers, flag.Args())
	if err != nil {
		fmt.Fprintln(os.Stderr, "dekuper:", err)
		code = max(code, 1)
	}
	os.Exit(code)
}

func run(root paths.Root, peers string, words []string) (exitCode int, err error) {
	command := ""
	if len(words) > 0 {
		command, words = words[0], words[1:]
	}
	switch {
	case command == "init":
		return 0, prepare(root)
	case command == "run" && len(words) == 1 && words[0] == "nothing":
		idle()
		return 0, nil
	case command == "run":
		warmUp()
		return container.Run(root)
	case command == "limit" && len(words) >= 2: // `run` calls it for each command.
		userland.LinkCaches(root.Caches())
		userland.LinkHubInputs(root.Input())
		if err := userland.TrustProvider(string(root), root.Temporary()); err != nil {
			fmt.Fprintln(os.Stderr, "dekuper:", err)
		}
		pyhooks.Offer(root.Agent())
		commit.Offer(root)
		return userland.Start(words[0], words[1:])
	case command == "setup" && len(words) >= 1: // The daemon puts it before the command of a task with a setup.
		return userland.Setup(root.SetupDone(), root.Agent(), func() error {
			return commit.Send(root.CommitSocket(), commit.Begin)
		}, words)
	case command == "commit" && len(words) == 0:
		return 0, commit.Send(cmp.Or(os.Getenv(commit.SocketVariable), root.CommitSocket()), commit.Hold)
	case command == "commit":
		return 2, errors.New(commit.Command + " takes no arguments. It returns once all workers' files are held for a snapshot")
	case command == "environment": // `setup` calls it when the script ends.
		_, err := os.Stdout.WriteString(userland.Environment())
		return 0, err
	case command == strict.ReaderLeftCommand: // A strict script calls it when a stage of a pipeline has failed.
		if strict.HasReaderLeft() {
			return 0, nil
		}
		return 1, nil
	case command == "serve":
		warmUp()
		return 0, serve.Serve(root, peers)
	case command == "noise" && len(words) == 1: // The command of the daemon's test of its copy speed.
		return 0, writeNoise(root, words[0])
	case command == "connect":
		return 0, connect(root)
	case command == "rsh" && len(words) >= 2:
		return remote.Rsh(root, words[0], words[1:])
	case command == "shell": // `serve` calls it for a consumer's session, with its program if it names one.
		userland.TakeExports(root.SetupDone())
		if len(words) > 0 {
			return userland.Start("0", words)
		}
		return userland.StartShell()
	case command == "sshd": // `serve` starts it for ssh's direct way, or the consumer's command like a shell.
		userland.TakeExports(root.SetupDone())
		return 0, sshd.Serve()
	case command == "stats": // `serve` calls it where the task's devices are.
		return 0, stats.Write(os.Stdout, os.Getenv(unconfined.RootVariable), !slices.Contains(words, "disk=false"))
	case command == "gpus" && len(words) >= 1: // The same.
		if err := userland.CheckRDMA(string(root), slices.Contains(words, "rdma")); err != nil {
			return 0, err
		}
		wanted, _ := strconv.Atoi(words[0])
		devices, err := stats.CheckGPUs(string(root), wanted)
		return 0, errors.Join(err, json.NewEncoder(os.Stdout).Encode(devices))
	case command == "gpus-idle" && len(words) == 1: // The same.
		idleMiB, err := strconv.ParseInt(words[0], 10, 64)
		if err != nil {
			return 2, err
		}
		return 0, stats.CheckGPUsIdle(idleMiB)
	}
	return 2, errors.New(usage)
}
