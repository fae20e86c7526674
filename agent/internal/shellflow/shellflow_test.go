package shellflow

import (
	"strings"
	"testing"

	"dekuper.io/agent/internal/strict"
)

func fateIn(script string) Fate {
	source := func(name string) string {
		return map[string]string{"jobs/lib.sh": "train() {\n  python train.py --lr $1\n}"}[name]
	}
	return Script{Name: "jobs/run.sh", Text: script, Source: source}.FateOf([][]string{strings.Fields("/usr/bin/python3.12 train.py --lr 1")})
}

func withTraining(script string) string {
	return strings.ReplaceAll(script, "TRAIN", "python train.py --lr 1")
}

func TestAFailureThatNothingExpectsIsIgnored(t *testing.T) {
	for _, script := range []string{
		"TRAIN\necho done",
		"TRAIN 2>&1 | tee log",
		"TRAIN &\npython train.py --lr 2 &\nwait",
		"TRAIN &\npid=$!\nwait $pid\necho done",
		"TRAIN &\npid=$!\nwhile kill -0 $pid; do sleep 1; done",
		"(TRAIN || exit 1) &\nwait",
		"TRAIN && python eval.py\necho done",
		"TRAIN\necho \"exit code $?\"",
		"TRAIN\ncode=$?\necho \"exit code $code\"",
		"TRAIN\necho done\nif [ $? = 0 ]; then echo fine; fi",
		"TRAIN | tee log || exit 1",
		"TRAIN | tee log\nif [ $? -eq 0 ]; then echo fine; else exit 1; fi",
		"if TRAIN | tee log; then echo fine; fi",
		"TRAIN\nif [ -f model.pt ]; then cp model.pt /output; fi",
		"for lr in 1 2; do\n  A=1 nohup $PYTHON train.py \\\n --lr \"$lr\" $MORE >log\ndone",
		"while read lr; do python3 train.py --lr $lr; done <rates",
		"while [ $i -lt 3 ]; do TRAIN; i=$((i+1)); done",
		"main() { TRAIN; echo done; }\nmain \"$@\"\nexit $?",
		"if $DEBUG; then set -x; fi\nCMD='TRAIN'\necho $CMD\neval $CMD\necho done",
		"python -c 'import x' || pip install x\npython train.py --lr 1 --dry-run || true\n./train.py --lr 1\ntrue",
		"run() { \"$@\"; echo done; }\nrun TRAIN",
		"set +e\nprobe\nset -e\nTRAIN | tee log",
		"out=$(TRAIN)\necho \"$out\"",
		"source \"$(dirname \"$0\")/lib.sh\"\ntrain 1\ntrue",
	} {
		if fate := fateIn(withTraining(script)); !fate.IsIgnored {
			t.Errorf("%q: got %+v", script, fate)
		}
	}
}

func TestAFailureThatTheScriptMayHandleIsNotIgnored(t *testing.T) {
	for _, script := range []string{
		"TRAIN || true",
		"TRAIN | tee log || echo failed",
		"TRAIN && python eval.py || notify",
		"{ TRAIN; echo done; } || true",
		"if TRAIN; then :; fi",
		"! TRAIN",
		"if TRAIN | grep -q ok; then :; fi",
		"TRAIN\nif [ $? -ne 0 ]; then echo again; fi",
		"TRAIN\ncode=$?\necho done\n[ $code = 0 ] || notify",
		"TRAIN\ncode=$?\nif (( code )); then notify; fi",
		"if [ $A ]; then TRAIN; else true; fi\ncase $? in 0) ;; esac",
		"TRAIN\ncheck $?",
		"check() { if [ $? != 0 ]; then notify; fi; }\nTRAIN\ncheck",
		"trap notify ERR\nTRAIN\ntrue",
		"TRAIN | tee log\n[ ${PIPESTATUS[0]} = 0 ] || notify",
		"set -euo pipefail\nif TRAIN | tee log; then :; fi",
		"set +e\nTRAIN\ntrue",
		"until TRAIN; do sleep 1; done",
		"for n in 1 2 3; do TRAIN && break; done",
		"for n in 1 2 3; do TRAIN; [ -f done ] && break; done",
		"while [ ! -f done ]; do TRAIN; done",
		"train() { TRAIN; }\nuntil train; do sleep 1; done",
		"retry() { for n in 1 2; do \"$@\" && return; done; }\nretry TRAIN",
		"retry() { until \"$@\"; do :; done; }\ntrain() { TRAIN; }\nretry train",
		"CMD='TRAIN'\n$CMD || python train.py $SAFE",
		"TRAIN\nif [ ! -f model.pt ]; then python train.py --safe; fi",
		"TRAIN &\npids+=($!)\nfor pid in ${pids[@]}; do wait $pid || failed=1; done",
		"TRAIN &\nserver=$!\npython eval.py\nkill $server",
		"score=$(TRAIN)\n[ -z \"$score\" ] && score=0",
		". jobs/lib.sh\ntrain 1 || true",
		"echo TRAIN",
		"if then",
	} {
		if fate := fateIn(withTraining(script)); fate.IsIgnored {
			t.Errorf("%q: got %+v", script, fate)
		}
	}
}

func TestAFateNamesTheLineAndWhetherTheScriptHidesTheFailure(t *testing.T) {
	for script, wanted := range map[string]Fate{
		"cd .\nTRAIN":                  {Script: "jobs/run.sh", Line: 2},
		"set -e\nTRAIN\ntrue":          {Script: "jobs/run.sh", Line: 2},
		"set -e\nTRAIN | tee log":      {Script: "jobs/run.sh", Line: 2, IsHidden: true},
		"TRAIN\nTRAIN\ntrue":           {Script: "jobs/run.sh", IsHidden: true},
		". jobs/lib.sh\ntrain 1\ntrue": {Script: "jobs/lib.sh", Line: 2, IsHidden: true},
	} {
		wanted.IsIgnored = true
		if fate := fateIn(withTraining(script)); fate != wanted {
			t.Errorf("%q: got %+v", script, fate)
		}
	}
}

func TestTheStrictFormOfACommandHandlesOnlyWhatTheCommandDoes(t *testing.T) {
	for script, isIgnored := range map[string]bool{
		"TRAIN | tee log; true": true, "TRAIN && true; true": true, "trap save TERM; TRAIN; true": true, "TRAIN | tee log || true": false,
	} {
		if fate := fateIn(strict.Shell{}.Script(withTraining(script))); fate.IsIgnored != isIgnored {
			t.Errorf("%q: got %+v", script, fate)
		}
	}
}
