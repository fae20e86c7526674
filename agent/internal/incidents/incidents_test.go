package incidents

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestErrorsOfRealShellsAreFound(t *testing.T) {
	const script = "no-such-tool x\n./data\necho x >logs/out\ncd /no/where\n--key=hunter2\nenv absent\necho done\n"
	wanted := List{
		{Reason: NotFound, Program: "no-such-tool", Script: "job.sh", Line: 1},
		{Reason: NotExecutable, Program: "./data", Script: "job.sh", Line: 2},
		{Reason: NoPath, Path: "logs/out", Script: "job.sh", Line: 3},
		{Reason: NoPath, Path: "/no/where", Script: "job.sh", Line: 4},
		{Reason: NotFound, Program: "--key=…", Script: "job.sh", Line: 5},
		{Reason: NotFound, Program: "absent"},
	}
	for at := range wanted {
		wanted[at].Kind, wanted[at].Count = NotRun, 1
	}
	for _, shell := range [][]string{{"bash"}, {"dash"}, {"busybox", "sh"}} {
		t.Run(shell[0], func(t *testing.T) {
			command := exec.Command(shell[0], append(shell[1:], "job.sh")...)
			if command.Err != nil {
				t.Skip("this machine has no " + shell[0])
			}
			command.Dir, command.Env = t.TempDir(), append(os.Environ(), "LC_ALL=C")
			os.WriteFile(filepath.Join(command.Dir, "job.sh"), []byte(script), 0o644)
			os.WriteFile(filepath.Join(command.Dir, "data"), nil, 0o644)
			output, err := command.CombinedOutput()
			var errors ShellErrors
			for piece := range slices.Chunk(output, 7) {
				errors.Write(piece)
			}
			if found := errors.Take(); err != nil || !slices.Equal(found, wanted) {
				t.Errorf("%v: found %+v in\n%s", err, found, output)
			}
		})
	}
}

func TestOrdinaryOutputIsNoIncident(t *testing.T) {
	var errors ShellErrors
	fmt.Fprint(&errors, "checkpoint: not found\nrm: cannot remove 'x': No such file or directory\n",
		"FileNotFoundError: [Errno 2] No such file or directory: 'x'\nINFO:root:12: cache: not found\n",
		strings.Repeat("x", 5000), "sh: 1: x: not found\n")
	if found := errors.Take(); found != nil {
		t.Errorf("found %+v", found)
	}
}

func TestAListIsBoundedAndPrintableButCountsEverything(t *testing.T) {
	var list List
	for at := range 100 {
		list.Add(Incident{Kind: LeftRunning, Command: fmt.Sprint(at/2, "\x1b", strings.Repeat("é", 500))})
	}
	first, rest := list[0], list[len(list)-1]
	if first.Count != 2 || !strings.HasPrefix(first.Command, "0?é") || len(first.Command) > 128 {
		t.Errorf("the first entry is %+v", first)
	}
	if rest != (Incident{Kind: LeftRunning, Count: 100 - 2*maxEntries}) {
		t.Errorf("the last entry is %+v", rest)
	}
}

func TestACommandIsNamedWithoutItsArguments(t *testing.T) {
	for cmdline, wanted := range map[string]string{
		"/usr/bin/python3|-u|train.py|hunter2|-m|hunter2": "python3 train.py",
		"python|-m|lab.train|--key=hunter2":               "python -m lab.train",
		"sh|-c|curl -u me:hunter2":                        "sh",
		"server --password hunter2":                       "server",
	} {
		if got := NameCommand(strings.Split(cmdline, "|"), func(path string) bool { return path == "train.py" }); got != wanted {
			t.Errorf("%s: got %q", cmdline, got)
		}
	}
}
