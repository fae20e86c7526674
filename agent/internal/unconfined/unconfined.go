// Package unconfined adapts commands to a pod without namespaces, which only a light local market has. Such a pod is a folder and
// a loopback address on the user's machine, so it has no /output, no /etc/hosts and no ports of its own.
package unconfined

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"dekuper.io/agent/internal/net/proxy"
	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/userland"
)

// RootVariable names the folder of such a pod. It contains no character that a shell would interpret.
const RootVariable = "DEKUPER_ROOT"

// IgnoreInContainer removes these settings unless the agent really runs from such a folder. A consumer's image can set any
// variable, and must not lift the limit on processes or move the daemon's socket.
func IgnoreInContainer(pid int, executable string) {
	if pid == 1 || executable != os.Getenv(RootVariable)+paths.Root("/").Agent() {
		_ = os.Unsetenv(RootVariable)
		_ = os.Unsetenv(proxy.URLVariable)
	}
}

// Pod says where the things are that a container has at fixed places.
type Pod struct {
	Root       string
	Folders    []string // The paths that lie below Root, as a container would see them.
	Hosts      string   // What a container would have in /etc/hosts.
	MasterPort string
	ProxyURL   string
}

// Current reads the settings that the light cluster has given this process.
func CurrentPod(root paths.Root) Pod {
	hosts, _ := os.ReadFile(root.Hosts())
	return Pod{
		Root:       string(root),
		Folders:    filepath.SplitList(os.Getenv("DEKUPER_FOLDERS")),
		Hosts:      string(hosts),
		MasterPort: os.Getenv("DEKUPER_MASTER_PORT"),
		ProxyURL:   os.Getenv(proxy.URLVariable),
	}
}

// Relocate returns a command and its variables with the pod's real paths and addresses. A variable of the user's changes only if
// it is a path, or a list of paths.
func (p Pod) Relocate(command []string, env map[string]string) ([]string, map[string]string) {
	arguments, variables := make([]string, len(command)), make(map[string]string, len(env))
	for i, argument := range command {
		arguments[i] = p.relocatePaths(argument)
	}
	for name, value := range env {
		switch setting := strings.TrimPrefix(name, "PET_"); {
		case setting == "MASTER_ADDR" || setting == "NODE_IPS":
			value = p.resolveHostnames(value)
		case setting == "MASTER_PORT":
			value = p.MasterPort
		case value == "http://"+proxy.Address:
			value = p.ProxyURL
		case name == userland.SetupScript || filepath.IsAbs(value):
			value = p.relocatePaths(value)
		}
		variables[name] = value
	}
	return arguments, variables
}

// absolutePath matches a path at the start of a shell word, an option's value or a list's entry. A quote counts only if it opens
// there: "$HOME"/output continues another path.
var absolutePathPattern = regexp.MustCompile(`(?:^|[\s=<>:;,|&(\[{]|:-)\\?["']*(/[\pL\pN_./+@~-]*)`)

func (p Pod) relocatePaths(text string) string {
	return absolutePathPattern.ReplaceAllStringFunc(text, func(match string) string {
		start := strings.IndexByte(match, '/')
		path := match[start:]
		for _, folder := range p.Folders {
			if isWithin(path, folder) && !isWithin(path, p.Root) {
				return match[:start] + p.Root + path
			}
		}
		return match
	})
}

func isWithin(path, folder string) bool { return strings.HasPrefix(path+"/", folder+"/") }

// resolve replaces the workers' names in a comma-separated list with their addresses.
func (p Pod) resolveHostnames(list string) string {
	names := strings.Split(list, ",")
	for line := range strings.Lines(p.Hosts) {
		address, host, _ := strings.Cut(strings.TrimSpace(line), " ")
		for i, name := range names {
			if name == host {
				names[i] = address
			}
		}
	}
	return strings.Join(names, ",")
}
