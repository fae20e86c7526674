package incidents

import (
	"path/filepath"
	"strings"
)

// maxScripts is enough for a launcher and its script, as in `python torchrun train.py`.
const maxScripts = 2

// NameCommand returns a process's program with the scripts or the Python module that it runs. A script is an
// argument that names an existing file, which a password does not.
func NameCommand(arguments []string, isFile func(string) bool) string {
	// A process that sets its title puts all of it into the first argument.
	program, _, _ := strings.Cut(arguments[0], " ")
	words := []string{filepath.Base(program)}
	for at := 1; at < len(arguments) && len(words) <= maxScripts; at++ {
		if arguments[at-1] == "-m" && len(words) == 1 && strings.HasPrefix(words[0], "python") {
			words = append(words, "-m "+arguments[at])
		} else if isFile(arguments[at]) {
			words = append(words, arguments[at])
		}
	}
	return strings.Join(words, " ")
}
