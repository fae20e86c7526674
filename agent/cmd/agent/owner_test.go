package main

import (
	"os"
	"os/exec"
	"testing"
)

// Root in a pod has no capabilities: it could not give a file away.
func TestRootWithoutCapabilitiesUnpacksFilesOfOtherUsers(t *testing.T) {
	requireContainers(t)
	const unpack = `cd "$1" && echo 42 >answer && tar --owner=12 --group=34 -cf a.tar answer && rm answer &&
		tar -xf a.tar && chown 12:34 answer && cat answer`
	agent, err := os.Executable()
	must(t, err)
	words := []string{"--bounding-set=-all", "--inh-caps=-all", agent, "limit", "0", "/bin/sh", "-c", unpack, "sh", t.TempDir()}
	program := "setpriv"
	if os.Getuid() != 0 {
		program, words = "unshare", append([]string{"--map-root-user", program}, words...)
	}
	command := exec.Command(program, words...)
	command.Env = append(os.Environ(), agentVariable+"=1")
	text, err := command.CombinedOutput()
	equal(t, "output", string(text), "42\n")
	must(t, err)
}
