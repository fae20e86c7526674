package main

import (
	"bytes"
	"errors"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// openKey gives a worker the run's key, from which its peers' token follows.
func (p *pod) openKey() {
	p.t.Helper()
	if status, text := p.call("POST", "/open", fields{"seed": seed, "salt": salt}); status != 200 {
		p.t.Fatalf("open answered %d %s", status, text)
	}
}

func TestRshRunsACommandAtAnotherWorker(t *testing.T) {
	first, second := startPod(t), startWorker(t)
	first.openKey()
	second.openKey()
	var out, errs bytes.Buffer
	rsh := first.agent("rsh", second.address, `read word; echo "$RANK got $word";`, "echo oops >&2; exit 7")
	rsh.Stdin, rsh.Stdout, rsh.Stderr = strings.NewReader("hello\n"), &out, &errs
	rsh.Env = append(rsh.Env, "ATTEMPT=1")
	must(t, rsh.Start())
	time.Sleep(100 * time.Millisecond) // The other worker begins a little later.
	second.start(1, "sleep 60", fields{"env": fields{"RANK": second.address}})
	err := rsh.Wait()
	var failure *exec.ExitError
	if !errors.As(err, &failure) || failure.ExitCode() != 7 {
		t.Errorf("rsh ended with %v, wanted exit code 7", err)
	}
	equal(t, "stdout", out.String(), second.address+" got hello\n")
	equal(t, "stderr", errs.String(), "oops\n")
}

func TestRshEndsTheCommandWhenItIsKilled(t *testing.T) {
	p := startPod(t)
	p.openKey()
	p.start(1, "sleep 60", nil)
	rsh := p.agent("rsh", p.address, "while :; do echo >>output/beat; sleep 0.02; done")
	must(t, rsh.Start())
	p.waitForFile("beat")
	rsh.Process.Kill()
	rsh.Wait()
	p.until("the command ends", func() bool { return !p.beats() })
}

func TestExecFromOutsideTheRunIsRefused(t *testing.T) {
	p := startPod(t)
	p.openKey()
	transport := &http.Transport{Protocols: &http.Protocols{}}
	transport.Protocols.SetUnencryptedHTTP2(true)
	request, err := http.NewRequest("POST", "http://"+p.address+":29399/exec?argv=true", nil)
	must(t, err)
	request.Header.Set("Authorization", "Bearer wrong")
	answer, err := transport.RoundTrip(request)
	must(t, err)
	answer.Body.Close()
	equal(t, "status", answer.StatusCode, 403)
}

func TestPeerTellsWhetherAWorkerAnswers(t *testing.T) {
	p := startPod(t)
	for address, wanted := range map[string]string{p.address: `{"reached":true}`, "127.255.0.1": `{"reached":false}`} {
		_, text := p.call("GET", "/peer?address="+address, nil)
		equal(t, address, strings.TrimSpace(text), wanted)
	}
}
