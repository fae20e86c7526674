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
var ofTheShell = []string{"PWD", "OLDPWD", "SHLVL", "_", setupHook}

// exports are the changes that a setup has made to its environment. Nil stands for a variable that it has removed.
type exports map[string]*string

// Environment returns this process's variables, each ended by a zero byte.
func Environment() string {
	return strings.Join(os.Environ(), "\x00") + "\x00"
}

// hookFor returns shell text that makes the agent write the shell's last environment into a file.
func hookFor(agent, file string) string {
	return "trap " + quoted(quoted(agent)+" environment >"+quoted(file)) + " EXIT; "
}

func quoted(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// exportsIn compares a text of Environment with this process's variables. An empty text has no changes.
func exportsIn(environment string) exports {
	changes := exports{}
	if environment == "" {
		return changes
	}
	before, after := variablesIn(Environment()), variablesIn(environment)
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
func variablesIn(environment string) map[string]string {
	variables := map[string]string{}
	for _, entry := range strings.Split(environment, "\x00") {
		name, value, found := strings.Cut(entry, "=")
		if found && !slices.Contains(ofTheShell, name) && !strings.ContainsAny(name, ".-") {
			variables[name] = value
		}
	}
	return variables
}

// TakeExports gives this process what the setup has exported, if that has succeeded. `done` is as for Setup.
func TakeExports(done string) {
	var changes exports
	if text, err := os.ReadFile(done); err != nil || json.Unmarshal(text, &changes) != nil {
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
