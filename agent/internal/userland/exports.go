package userland

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
)

// setupHook is the variable with the shell text that records a setup's exports. A setup that changes to another shell runs it there.
const setupHook = "DEKUPER_SETUP_HOOK"

// ofTheShell are variables that describe a shell and not its work.
var shellInternalVariables = []string{"PWD", "OLDPWD", "SHLVL", "_", setupHook}

// exports are the changes that a setup has made to its environment. Nil stands for a variable that it has removed.
type environmentChanges map[string]*string

// Environment returns this process's variables, each ended by a zero byte.
func Environment() string {
	return strings.Join(os.Environ(), "\x00") + "\x00"
}

// hookFor returns shell text that makes the agent write the shell's last environment into a file.
func hookFor(agent, file string) string {
	return "trap " + shellQuote(shellQuote(agent)+" environment >"+shellQuote(file)) + " EXIT; "
}

func shellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// exportsIn compares a text of Environment with this process's variables. An empty text has no changes.
func exportsIn(environment string) environmentChanges {
	changes := environmentChanges{}
	if environment == "" {
		return changes
	}
	before, after := parseEnvironment(Environment()), parseEnvironment(environment)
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

// variablesIn leaves out names that a shell cannot export, because some shells drop them.
func parseEnvironment(environment string) map[string]string {
	variables := map[string]string{}
	for _, entry := range strings.Split(environment, "\x00") {
		name, value, found := strings.Cut(entry, "=")
		if found && !slices.Contains(shellInternalVariables, name) && !strings.ContainsAny(name, ".-") {
			variables[name] = value
		}
	}
	return variables
}

// TakeExports gives this process what the setup has exported, if that has succeeded. `done` is as for Setup.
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
