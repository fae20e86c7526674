package slurm

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"dekuper.io/agent/internal/commit"
	"dekuper.io/agent/internal/incidents"
	"dekuper.io/agent/internal/paths"
)

const sbatchCommand = "dekuper-sbatch"

// commands are symlinks to the agent. Only dekuper-sbatch is on every task's PATH, because libraries that find
// an srun behave differently.
var commands = map[string]func(paths.Root, []string) (int, error){
	sbatchCommand: sbatch, "srun": srun, "scontrol": scontrol, "module": module, "ml": module,
}

func commandFolder(root paths.Root) string { return filepath.Join(root.Commands(), "slurm") }

// Install creates the symlinks in the pod's new folder of commands.
func Install(root paths.Root) error {
	err := os.Mkdir(commandFolder(root), 0o755)
	for name := range commands {
		if name == sbatchCommand {
			err = errors.Join(err, os.Symlink("../agent", filepath.Join(root.Commands(), name)))
		} else {
			err = errors.Join(err, os.Symlink("../../agent", filepath.Join(commandFolder(root), name)))
		}
	}
	return err
}

// IsCommand tells whether Run knows a command.
func IsCommand(name string) bool { return commands[name] != nil }

// Run runs one of the commands, and returns its exit code.
func Run(root paths.Root, name string, arguments []string) int {
	exitCode, err := commands[name](root, arguments)
	if err == nil {
		return exitCode
	}
	fmt.Fprintf(os.Stderr, "%s: error: %v\n", name, err)
	if what := unsupportedError(""); errors.As(err, &what) {
		report(root, incidents.Unsupported, string(what))
	} else if name != sbatchCommand {
		report(root, incidents.Failed, name)
	}
	return exitCode
}

// report puts a failed line into the run's outcome, since few batch scripts check exit codes.
func report(root paths.Root, reason, program string) {
	_ = commit.Send(root.CommitSocket(), commit.NotRun+" "+reason+" "+program) // The error is on stderr anyway.
}

// module succeeds without loading anything, so that a script with `set -e` goes on. The plan has said so.
func module(_ paths.Root, words []string) (int, error) {
	fmt.Fprintf(os.Stderr, "dekuper: Skipped `module %s`.\n", strings.Join(words, " "))
	return 0, nil
}

func scontrol(_ paths.Root, words []string) (int, error) {
	if len(words) < 2 || words[0] != "show" || len(words[1]) < len("hostn") || !strings.HasPrefix("hostnames", words[1]) {
		return 1, unsupportedError(strings.Join(append([]string{"scontrol"}, words[:min(2, len(words))]...), " "))
	}
	// A single write, so that `| head -n 1` cannot break the pipe under `set -o pipefail`.
	fmt.Println(strings.Join(expandHosts(cmp.Or(strings.Join(words[2:], ","), os.Getenv("SLURM_JOB_NODELIST"))), "\n"))
	return 0, nil
}

var hostPattern = regexp.MustCompile(`([^,\s\[]+)(?:\[([\d,-]+)\])?`)

// expandHosts returns the names in a host list such as worker-[0-2,5],other.
func expandHosts(list string) (hosts []string) {
	for _, match := range hostPattern.FindAllStringSubmatch(list, -1) {
		for span := range strings.SplitSeq(match[2], ",") {
			from, to, _ := strings.Cut(span, "-")
			hosts = append(hosts, match[1]+from)
			first, _ := strconv.Atoi(from)
			last, _ := strconv.Atoi(to)
			for _, number := range sequence(first+1, min(last-first, maxCount)) {
				hosts = append(hosts, fmt.Sprintf("%s%0*d", match[1], len(from), number))
			}
		}
	}
	return hosts
}
