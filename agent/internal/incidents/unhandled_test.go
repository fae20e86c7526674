package incidents

import (
	"os"
	"testing"
)

func TestOnlyALineThatNothingExpectsToFailIsUnhandled(t *testing.T) {
	const plain = "#!/bin/sh\npyhton train.py\necho done"
	for _, test := range []struct {
		script, command string
		isUnhandled     bool
	}{
		{plain, "sh job.sh", true},
		{plain, `"$(command -v bash || echo sh)" job.sh`, true},
		{"for n in 1 2; do\n  A=1 pyhton train.py \\\n --lr 1 | tee log\ndone", "sh job.sh", true},
		{plain, "sh job.sh || true", false},
		{plain, "if sh job.sh; then :; fi", false},
		{plain, "dekuper-sbatch bash job.sh", false},
		{"\npyhton train.py ||\n  python train.py", "sh job.sh", false},
		{"\nif pyhton -V; then :; fi", "sh job.sh", false},
		{"\npyhton -V && HAS=1", "sh job.sh", false},
		{"\npyhton -V\n[ $? = 0 ] || echo none", "sh job.sh", false},
		{"\necho \"version $(pyhton -V)\"", "sh job.sh", false},
		{"has() {\n  pyhton -V\n}", "sh job.sh", false},
		{"set +e\npyhton -V", "sh job.sh", false},
		{"\ncat old.log", "sh job.sh", false},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(dir+"/job.sh", []byte(test.script), 0o600); err != nil {
			t.Fatal(err)
		}
		found := List{
			{Kind: NotRun, Reason: NotFound, Program: "pyhton", Script: "./job.sh", Line: 2},
			{Kind: NotRun, Reason: NotFound, Program: "git"}, // From a library's os.system.
		}
		found.MarkUnhandled(dir, test.command)
		if found[0].IsUnhandled != test.isUnhandled || found[1].IsUnhandled {
			t.Errorf("%q by %q: got %+v", test.script, test.command, found)
		}
	}
}
