package task

import (
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"
)

const token = "hf_0123456789abcdef"

func newTestMask(values ...string) (*Mask, *strings.Builder) {
	var log strings.Builder
	mask := NewMask(&log)
	for _, value := range values {
		mask.Add(value)
	}
	return mask, &log
}

func TestSecretsAreMaskedHoweverTheOutputIsSplit(t *testing.T) {
	const key = "-----BEGIN KEY-----\nAAAABBBBCCCC\n}\n-----END KEY-----\n"
	for text, want := range map[string]string{
		"+ train --token " + token + "\n": "+ train --token ***\n",
		token + token + " hf_0 " + token:  "****** hf_0 ***",
		"hf_01" + token + "-and-more!":    "hf_01***!",
		"abcdefgh12345678 abababababab.":  "*** ***.",
		key:                               "***\n",
		"1: AAAABBBBCCCC\r\n2: }\r\n":     "1: ***\r\n2: }\r\n",
		`'it'\''s a "pass"' "it's a \"pass\"" ?p=it%27s+a+%22pass%22`: `'***' "***" ?p=***`,
	} {
		for seed := range uint64(200) {
			mask, log := newTestMask(token, token+"-and-more", "abcdefgh1234", "gh12345678", "abababab", key, `it's a "pass"`, "", " ")
			random := rand.New(rand.NewPCG(seed, 0))
			for rest := text; rest != ""; {
				length := 1 + random.IntN(min(len(rest), 1+int(seed)))
				mask.Write([]byte(rest[:length]))
				rest = rest[length:]
			}
			mask.Flush()
			if log.String() != want {
				t.Fatalf("seed %d: got %q, wanted %q", seed, log, want)
			}
		}
	}
}

func TestOnlyTheBeginningOfASecretIsHeldBack(t *testing.T) {
	mask, log := newTestMask(token)
	for _, step := range [][2]string{{"\r 10%|#", "\r 10%|#"}, {"Name: hf_", "Name: "}, {"x", "hf_x"}, {token, "***"}} {
		log.Reset()
		mask.Write([]byte(step[0]))
		if log.String() != step[1] {
			t.Errorf("after %q: got %q, wanted %q", step[0], log, step[1])
		}
	}
}

func TestLongPrefixOfSecretIsMaskedOnFlush(t *testing.T) {
	for text, want := range map[string]string{"path": "path", "is " + token[:12]: "is ***"} {
		mask, log := newTestMask(token)
		mask.Write([]byte(text))
		mask.Flush()
		if log.String() != want {
			t.Errorf("got %q, wanted %q", log, want)
		}
	}
}

func TestRealShellsAndPythonShowNoSecretWithQuotes(t *testing.T) {
	const trace = `set -x; P="$SECRET"; test -n "$SECRET"`
	programs := [][]string{
		{"sh", "-c", trace}, {"bash", "-c", trace}, {"busybox", "sh", "-c", trace},
		{"python3", "-c", "import os; print([os.environ['SECRET']])"},
	}
	for _, program := range programs {
		if _, err := exec.LookPath(program[0]); err != nil {
			continue
		}
		for _, secret := range []string{`it's my-pass99`, `a''b "c" $d\e-pass99`, `back\slash-pass99`} {
			mask, log := newTestMask(secret)
			command := exec.Command(program[0], program[1:]...)
			command.Env, command.Stdout, command.Stderr = append(command.Environ(), "SECRET="+secret), mask, mask
			if err := command.Run(); err != nil {
				t.Fatal(err)
			}
			mask.Flush()
			if strings.Contains(log.String(), "pass99") || !strings.Contains(log.String(), secretPlaceholder) {
				t.Errorf("%s printed %q", program[0], log)
			}
		}
	}
}
