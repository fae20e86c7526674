package userland

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
)

// setupHook is the environment variable that holds the shell code for recording a setup script's exports (see
// hookFor). The code sets a trap, which does not survive exec, so a script that switches to another shell
// must run the code again in the new shell.
const setupHook = "DEKUPER_SETUP_HOOK"

// shellInternalVariables describe the shell's own state, so they are not passed on from the setup script to
// the command.
var shellInternalVariables = []string{"PWD", "OLDPWD", "SHLVL", "_", setupHook}

// environmentChanges maps each variable that a setup script changed to its new value. A nil value means that
// the script unset the variable.
type environmentChanges map[string]*string

// Environment returns this process's environment as NUL-terminated NAME=VALUE entries.
func Environment() string {
	return strings.Join(os.Environ(), "\x00") + "\x00"
}

// hookFor returns shell code for an EXIT trap that writes the shell's final environment to file.
func hookFor(agent, file string) string {
	return "trap " + shellQuote(shellQuote(agent)+" environment >"+shellQuote(file)) + " EXIT; "
}

func shellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// exportsIn returns how a dump made by Environment differs from this process's environment. An empty dump
// means no changes.
func exportsIn(environment string) environmentChanges {
	changes := environmentChanges{}
	if environment == "" {
		return changes
	}
	before := parseEnvironment(Environment())
	after := parseEnvironment(environment)
	for name, value := range after {
		if old, had := before[name]; !had || old != value {
			changes[name] = &value
		}
	}
	for name := range before {
		if _, has := after[name]; !has {
			changes[name] = nil
		}
	}
	return changes
}

// parseEnvironment parses a dump made by Environment. It skips names that are not valid in a shell, because
// some shells drop those variables.
func parseEnvironment(environment string) map[string]string {
	variables := map[string]string{}
	for entry := range strings.SplitSeq(environment, "\x00") {
		name, value, found := strings.Cut(entry, "=")
		if found && !slices.Contains(shellInternalVariables, name) && !strings.ContainsAny(name, ".-") {
			variables[name] = value
		}
	}
	return variables
}

// TakeExports updates this process's environment with the changes that a successful setup script recorded in
// exportsFile.
func TakeExports(exportsFile string) {
	var changes environmentChanges
	if text, err := os.ReadFile(exportsFile); err != nil || json.Unmarshal(text, &changes) != nil {
		return
	}
	for name, value := range changes {
		if value == nil {
			_ = os.Unsetenv(name)
		} else {
			_ = os.Setenv(name, *value)
		}
	}
}
