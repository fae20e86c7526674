// Package unconfined adapts commands to pods that run as plain processes, as they do in a local market
// without Kubernetes. Such a pod is only a folder and a loopback address on the user's machine, so it has no
// /output, /etc/hosts or ports of its own.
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

// RootVariable is the environment variable with the root folder of a pod that runs without a container. The
// path contains no shell metacharacters.
const RootVariable = "DEKUPER_ROOT"

// IgnoreInContainer unsets the environment variables for unconfined mode, unless the agent really runs from
// an unconfined pod's folder. Otherwise a consumer's image could set these variables to lift the process
// limit or move the daemon's socket.
func IgnoreInContainer(pid int, executable string) {
	if pid == 1 || executable != os.Getenv(RootVariable)+paths.Root("/").Agent() {
		_ = os.Unsetenv(RootVariable)
		_ = os.Unsetenv(proxy.URLVariable)
	}
}

// Pod holds an unconfined pod's replacements for the paths and addresses that are fixed in a container.
type Pod struct {
	Root string
	// Folders lists the container paths, such as /output, that are relocated below Root.
	Folders []string
	// Hosts is the text that a container would have in /etc/hosts.
	Hosts      string
	MasterPort string
	ProxyURL   string
}

// CurrentPod reads the pod's settings from this process's environment and the pod's hosts file.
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

// Relocate rewrites a command and its environment to use the pod's real paths and addresses. A user-defined
// variable is rewritten only if it is a path or a list of paths.
func (p Pod) Relocate(command []string, env map[string]string) ([]string, map[string]string) {
	arguments := make([]string, len(command))
	variables := make(map[string]string, len(env))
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

// absolutePathPattern matches an absolute path at the start of a shell word, an option's value or a list
// entry. It allows an opening quote before the path, but not a closing one, so "$HOME"/output does not match.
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

// resolveHostnames replaces the workers' names in a comma-separated list with their addresses.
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
