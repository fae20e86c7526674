//go:build healthy

package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dekuper.io/agent/internal/task"
)

// test/integration/healthy.slow.test.ts installs the programs, and runs this file.

const (
	healthyDuration = 150 * time.Second
	// The daemon reports nothing before 60 quiet seconds, and only if no step is logged either.
	mostQuietSeconds = 25
)

// These wait for most of the time, which costs little. All others compute, and run only for HEALTHY_BUSY_DURATION.
var idlePrograms = []string{
	"validation_on_a_gpu", "validation_on_one_rank", "validation_by_an_api", "slow_data_loader", "slow_download",
	"slow_save", "server_after_training", "asynchronous_server", "a_breakpoint", "TensorBoard", "Dask",
}

var ownPrograms = []string{
	"validation_on_a_gpu", "validation_by_an_api", "slow_data_loader", "one_native_computation", "slow_download",
	"slow_save", "server_after_training", "asynchronous_server", "a_breakpoint",
}

var publicPrograms = map[string]string{
	"RL Zoo":        "python -m rl_zoo3.train --algo ppo --env CartPole-v1 -n 10000000 --eval-episodes 50",
	"gensim":        "python -m gensim.scripts.word2vec_standalone -train $CORPUS -output vectors -iter 10000 -threads 2",
	"subword-nmt":   "subword-nmt learn-bpe -s 30000 --num-workers 2 -i $CORPUS -o codes",
	"Sacremoses":    "sacremoses -l en -j 2 tokenize <$CORPUS >tokens",
	"scikit-learn":  "pytest -q -p no:cacheprovider --pyargs sklearn.svm.tests.test_svm sklearn.neural_network",
	"torch":         "python -m torch.utils.benchmark.examples.compare",
	"Cython":        "cp $SITE/Cython/Compiler/Parsing.py parsing.py && cythonize -f -i parsing.py",
	"pyperformance": "python $SITE/pyperformance/data-files/benchmarks/bm_concurrent_imap/run_benchmark.py",
	"TensorBoard":   "tensorboard --logdir . --host 127.0.0.1 --port 0 --load_fast false",
	"Dask":          "dask scheduler --host 127.0.0.1 --port 0 --no-dashboard --dashboard-address 127.0.0.1:0",
}

func TestAHealthyProgramIsNeverQuiet(t *testing.T) {
	venv, pauses := os.Getenv("HEALTHY_VENV"), os.Getenv("HEALTHY_PAUSES")
	sites, _ := filepath.Glob(filepath.Join(venv, "lib/python3.*/site-packages"))
	server := httptest.NewServer(http.HandlerFunc(answerSlowly))
	t.Cleanup(server.Close)
	env := fields{
		"PATH": venv + "/bin:/usr/bin:/bin", "SITE": sites[0], "CORPUS": writeCorpus(t), "SLOW_SERVER": server.URL,
		"OMP_NUM_THREADS": "1", "GLOO_SOCKET_IFNAME": "lo", "no_proxy": "127.0.0.1", agentVariable: "1",
	}
	programs := map[string]string{
		"validation_on_one_rank": "python -m torch.distributed.run --rdzv-backend c10d --rdzv-endpoint 127.0.0.1:0 " +
			"--local-addr 127.0.0.1 --nproc-per-node 2 " + pauses + " validation_on_one_rank",
	}
	for _, name := range ownPrograms {
		programs[name] = "python " + pauses + " " + name
	}
	for name, command := range publicPrograms {
		programs[name] = command
	}
	busyDuration, err := time.ParseDuration(os.Getenv("HEALTHY_BUSY_DURATION"))
	must(t, err)
	for name, command := range programs {
		t.Run(name, func(t *testing.T) {
			duration := busyDuration
			if slices.Contains(idlePrograms, name) {
				duration = healthyDuration
			}
			p := startPod(t)
			p.start(1, fmt.Sprintf("while %s; do :; done", command), fields{"env": env})
			var quiet, idle int
			events := json.NewDecoder(p.request("GET", "/events", nil).Body)
			for end := time.Now().Add(duration); time.Now().Before(end); {
				var state task.State
				must(t, events.Decode(&state))
				if state.Phase == task.Ended {
					t.Fatalf("the program has failed:\n%s", p.log())
				}
				if found := state.Standstill; found != nil {
					if quiet, idle = max(quiet, found.QuietSeconds), max(idle, found.Seconds); quiet > mostQuietSeconds {
						t.Fatalf("the standstill is %+v", found)
					}
				}
			}
			t.Logf("at most %d s quiet, and %d s without progress", quiet, idle)
		})
	}
}

// answerSlowly takes eight seconds for an answer, and sends weights at 4 KB/s.
func answerSlowly(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/answer" {
		time.Sleep(8 * time.Second)
		fmt.Fprint(w, "42")
		return
	}
	for ; r.Context().Err() == nil; time.Sleep(time.Second) {
		_, _ = w.Write(make([]byte, 4096))
		_ = http.NewResponseController(w).Flush()
	}
}

func writeCorpus(t *testing.T) string {
	var text strings.Builder
	words := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.1, 1, 1<<20)
	for i := range 1_000_000 {
		fmt.Fprintf(&text, "w%x%c", words.Uint64()*7919, " \n"[i%20/19])
	}
	path := filepath.Join(t.TempDir(), "corpus.txt")
	must(t, os.WriteFile(path, []byte(text.String()), 0o644))
	return path
}
