package strict

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestMain(m *testing.M) {
	if slices.Contains(os.Args, ReaderLeftCommand) {
		if HasReaderLeft() {
			os.Exit(0)
		}
		os.Exit(1)
	}
	os.Exit(m.Run())
}

type outcome struct {
	exitCode int
	output   string
}

// run runs a command in a folder in which `sh train.sh` prints a line and fails with 3.
func run(t *testing.T, words func(Shell) []string) outcome {
	t.Helper()
	agent, _ := os.Executable()
	dir := t.TempDir()
	for name, text := range map[string]string{"train.sh": "echo step; exit 3", "lax.sh": "false; false | cat; echo lax"} {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	argv := words(Shell{Agent: agent, Temporary: dir})
	command := exec.Command(argv[0], argv[1:]...)
	command.Dir = dir
	output, _ := command.Output()
	return outcome{command.ProcessState.ExitCode(), strings.Join(strings.Fields(string(output)), " ")}
}

func TestAScriptFailsWhenOneOfItsStepsDoesInEveryShell(t *testing.T) {
	tests := map[string]outcome{
		"sh train.sh\necho done":                                                          {3, "step"},
		"sh train.sh; echo done":                                                          {3, "step"},
		"sh train.sh 2>&1 | tee log":                                                      {3, "step"},
		"sh train.sh | cat | tee log # a comment\necho done":                              {3, "step"},
		"echo a | sh train.sh | cat":                                                      {3, "step"},
		"exec sh train.sh | cat":                                                          {3, "step"},
		"sh train.sh \\\n  --lr 1 |\n  cat":                                               {3, "step"},
		"sh train.sh | cat && echo done":                                                  {3, "step"},
		"sh train.sh && echo evaluated\necho done":                                        {3, "step"},
		"true && sh train.sh &&\n echo evaluated\necho done":                              {3, "step"},
		"[ -e train.sh ] && sh train.sh && echo evaluated; true":                          {3, "step"},
		"{ sh train.sh; echo done; } | cat":                                               {3, "step"},
		"for n in 1 2; do sh train.sh | cat; done | cat":                                  {3, "step"},
		"f() { sh train.sh | cat; echo done; }; f":                                        {3, "step"},
		"case a in a|b) sh train.sh | cat;; esac":                                         {3, "step"},
		"sh <<E | cat\necho 'a | b'; exit 4\nE\necho done":                                {4, "a | b"},
		"cat <<E && echo b\na\nE\necho c":                                                 {0, "a b c"},
		"set -ux; sh train.sh | cat":                                                      {3, "step"},
		"trap 'false; echo $?' EXIT; true":                                                {0, "1"},
		"trap 'echo $?' EXIT; sh train.sh":                                                {3, "step 3"},
		`trap "" TERM; trap - INT; kill $$; echo on`:                                      {0, "on"},
		"save() { false; echo saved; exit 0; }; trap save TERM; sh -c 'kill $PPID $$'":    {0, "saved"},
		"trap stop=1 TERM; while [ ! $stop ]; do sh -c 'kill $PPID $$'; done; echo saved": {0, "saved"},
		"for n in 1 2; do sh train.sh && echo a && break; done; echo on":                  {0, "step step on"},
		"sh train.sh && ok=1; echo $ok on":                                                {0, "step on"},
		"false | true":                                                                    {1, ""},
		"echo a | false; echo done":                                                       {1, ""},
		"sh -c 'sh train.sh | cat; echo '\\''done'\\'''":                                  {3, "step"},
		"echo a | cat; echo b | cat":                                                      {0, "a b"},
		"yes | head -1; echo done":                                                        {0, "y done"},
		"yes | cat | head -1":                                                             {0, "y"},
		"(trap '' PIPE; exec yes) | head -1":                                              {0, "y"},
		"sh train.sh | cat || echo $?; echo a | cat":                                      {0, "step 3 a"},
		"if sh train.sh | cat; then echo a; else echo b; fi":                              {0, "step b"},
		"if sh train.sh | grep step; then echo a; fi":                                     {0, "step a"},
		"sh train.sh && echo a || echo b; echo c":                                         {0, "step b c"},
		"[ -e absent ] && echo a; absent 2>/dev/null && echo b; :":                        {0, ""},
		"last=$(ls *.pt 2>/dev/null | tail -1); echo none":                                {0, "none"},
		"cd / && x=1 && echo a; echo $PWD $x":                                             {0, "a / 1"},
		"set -- a b; echo $1 | cat; echo $2":                                              {0, "a b"},
		"sh lax.sh; echo done":                                                            {0, "lax done"},
		"set +e; sh train.sh; echo $? | cat; sh train.sh | cat":                           {0, "step 3 step"},
		"set +e; sh train.sh && echo a; echo $?":                                          {0, "step 3"},
		"set +e; { sh train.sh; echo on; } | cat; set -e; false | :":                      {1, "step on"},
		"echo a | cat\n{ absent; } 2>&1 | grep -o ' 2: '":                                 {127, "a 2:"},
	}
	for _, shell := range [][]string{{"dash"}, {"bash"}, {"busybox", "ash"}} {
		t.Run(shell[0], func(t *testing.T) {
			if _, err := exec.LookPath(shell[0]); err != nil {
				t.Skip("needs " + shell[0])
			}
			for script, wanted := range tests {
				if shell[0] == "busybox" && strings.Contains(script, " 2: ") {
					continue // It gives no line numbers for -c.
				}
				got := run(t, func(s Shell) []string { return append(shell, "-c", s.Script(script)) })
				if got != wanted {
					t.Errorf("%q: got %v, wanted %v", script, got, wanted)
				}
			}
		})
	}
}

func TestCommandsAreStrictInTheFormsThatClientsSend(t *testing.T) {
	for _, program := range []string{"bash", "python3"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs " + program)
		}
	}
	const toBash = `exec "$(command -v bash || echo sh)" -c "$1"`
	setup := "cd .\nset -- '[[ a ]]; sh train.sh | cat; echo '\\''done'\\'''\n" + `exec bash -e -c "${DEKUPER_SETUP_HOOK-}$1"`
	for _, test := range []struct {
		words  []string
		wanted outcome
	}{
		{[]string{"sh", "-c", toBash, "sh", "#!/bin/bash\ntime sh train.sh | cat |& cat"}, outcome{3, "step"}},
		{[]string{"sh", "-c", toBash, "sh", "set -o pipefail; yes | head -1"}, outcome{0, "y"}},
		{[]string{"sh", "-c", toBash, "sh", "sh train.sh | cat; echo ${PIPESTATUS[0]}"}, outcome{0, "step 3"}},
		{[]string{"sh", "-c", setup}, outcome{3, "step"}},
		{[]string{"bash", "-o", "nounset", "-c", "sh train.sh; true"}, outcome{3, "step"}},
		{[]string{"sh", "lax.sh", "-c", "a; b"}, outcome{0, "lax"}},
		{[]string{"python3", "-c", "print(1); print(2)"}, outcome{0, "1 2"}},
		{[]string{"sh", "-c", "python3 -c 'while True: print(1)' | head -1"}, outcome{0, "1"}},
		{[]string{"sh", "-c", "python3 -c 'print(1); 1/0' | tee log"}, outcome{1, "1"}},
	} {
		if got := run(t, func(s Shell) []string { return s.Command(test.words) }); got != test.wanted {
			t.Errorf("%q: got %v, wanted %v", test.words, got, test.wanted)
		}
	}
}
