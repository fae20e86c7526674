package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"dekuper.io/agent/internal/sessions/frames"
	"dekuper.io/agent/internal/userland/stats"
)

// session is a request whose body and answer are frames.
type session struct {
	t      *testing.T
	body   *io.PipeWriter
	answer *http.Response
	rest   string // What came behind the text that was awaited last.
}

func (p *pod) join(path string) *session {
	p.t.Helper()
	read, write := io.Pipe()
	p.t.Cleanup(func() { write.Close() })
	s := &session{t: p.t, body: write, answer: p.request("POST", path, io.Reader(read))}
	if s.answer.StatusCode != 200 {
		text, _ := io.ReadAll(s.answer.Body)
		p.t.Fatalf("%s answered %d %s", path, s.answer.StatusCode, text)
	}
	return s
}

func (s *session) send(stream byte, text string) {
	s.t.Helper()
	_, err := (&frames.Writer{Out: s.body}).Stream(stream).Write([]byte(text))
	must(s.t, err)
}

// until reads stdout until it holds the text.
func (s *session) until(wanted string) {
	s.t.Helper()
	for !strings.Contains(s.rest, wanted) {
		stream, text, err := frames.Read(s.answer.Body)
		if err != nil || stream == frames.End {
			s.t.Fatalf("the answer ended (%v) without %q: %q", err, wanted, s.rest)
		}
		s.rest += string(text)
	}
	_, s.rest, _ = strings.Cut(s.rest, wanted)
}

func (s *session) exitCode() int {
	s.t.Helper()
	for {
		stream, text, err := frames.Read(s.answer.Body)
		must(s.t, err)
		if stream == frames.End {
			var ending frames.Ending
			must(s.t, json.Unmarshal(text, &ending))
			return ending.ExitCode
		}
	}
}

func TestShellHasATerminalWithTheTasksVariables(t *testing.T) {
	p := startPod(t)
	p.start(1, "sleep 60", fields{"env": fields{"LR": "3.10"}})
	terminal := url.QueryEscape(`{"columns":91,"rows":17}`)
	shell := p.join("/exec?term=xterm&terminal=" + terminal)
	shell.send(frames.Stdin, "echo \"$LR on $TERM\"; tty; stty size\n")
	shell.until("3.10 on xterm\r\n")
	shell.until("/dev/pts/")
	shell.until("17 91\r\n")
	shell.send(frames.Resize, `{"columns":120,"rows":40}`)
	shell.send(frames.Stdin, "stty size\n")
	shell.until("40 120\r\n")
	shell.send(frames.Stdin, "sh -c 'echo be\"\"gun; exec sleep 60'\n")
	shell.until("begun\r\n")
	shell.send(frames.Stdin, "\x03")
	shell.send(frames.Stdin, "exit 5\n")
	equal(t, "exit code", shell.exitCode(), 5)
}

func TestShellReadsAScriptFromAPipe(t *testing.T) {
	p := startPod(t)
	p.start(1, "sleep 60", nil)
	shell := p.join("/exec")
	shell.send(frames.Stdin, "cat | wc -c; exit 3\nfour")
	shell.send(frames.Stdin, "")
	shell.until("4")
	equal(t, "exit code", shell.exitCode(), 3)
}

func TestDialReachesAPortOfThePodAndKeepsItsHalves(t *testing.T) {
	p := startPod(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		heard, _ := io.ReadAll(conn) // It answers once the caller has closed his half.
		conn.Write(append([]byte("heard "), heard...))
		conn.Close()
	}()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	conn := p.join("/dial?port=" + port)
	conn.send(frames.Stdin, "hello")
	conn.send(frames.Stdin, "")
	conn.until("heard hello")
	equal(t, "exit code", conn.exitCode(), 0)
}

func TestDialSaysThatNothingListens(t *testing.T) {
	p := startPod(t)
	status, text := p.call("POST", "/dial?port=1", nil)
	equal(t, "status", status, 404)
	equal(t, "error", strings.TrimSpace(text), `{"error":"nothing listens on port 1"}`)
}

func TestStatsTellWhatTheContainerUses(t *testing.T) {
	p := startPod(t)
	p.start(1, "sleep 60", nil)
	status, text := p.call("GET", "/stats", nil)
	equal(t, "status", status, 200)
	var now stats.Stats
	must(t, json.Unmarshal([]byte(text), &now))
	if age := time.Since(time.UnixMilli(now.At)); age > time.Minute {
		t.Errorf("the figures are from %v ago", age)
	}
}

func TestAnImageWithoutAShellSaysSo(t *testing.T) {
	p := startPod(t)
	shell := p.agent("shell")
	var words strings.Builder
	shell.Env, shell.Stderr = append(shell.Env, "PATH=/nonexistent"), &words
	shell.Run()
	equal(t, "exit code", shell.ProcessState.ExitCode(), 127)
	equal(t, "words", words.String(), "dekuper: this image has no shell. Name a program that it has: dekuper shell RUN -- PROGRAM\n")
}

func TestSessionLosesNothingWhenTheConnectionBreaks(t *testing.T) {
	p := startPod(t)
	p.start(1, "sleep 60", nil)
	path := "/exec?session=a&argv=sh&argv=-c&argv=" + url.QueryEscape(`read word; echo "got $word"; read word; echo "and $word"; exit 4`)
	join := func(path string, heard, got int64) *session {
		s := p.join(path)
		stream, text, err := frames.Read(s.answer.Body)
		must(t, err)
		equal(t, "first frame", stream, byte(frames.Got))
		equal(t, "bytes that the worker has heard", string(text), fmt.Sprint(heard))
		s.send(frames.Got, fmt.Sprint(got))
		return s
	}
	first := join(path, 0, 0)
	first.send(frames.Stdin, "one\n")
	first.until("got one\n")
	first.answer.Body.Close()

	// The caller says that he has not seen the answer, so it comes again. The command has gone on waiting.
	second := join(path+"&again=true", frames.HeadBytes+4, 0)
	second.until("got one\n")
	second.send(frames.Stdin, "two\n")
	second.until("and two\n")
	equal(t, "exit code", second.exitCode(), 4)

	io.Copy(io.Discard, second.answer.Body) // Once the answer has ended, nothing is left of the session.
	status, _ := p.call("POST", path+"&again=true", nil)
	equal(t, "status", status, 410)
}

func TestAShellThatComesBackToAnotherPodIsToldSo(t *testing.T) {
	p := startPod(t)
	p.start(2, "sleep 60", nil)
	status, text := p.call("POST", "/exec?session=first&again=true", nil)
	equal(t, "status", status, 410)
	equal(t, "reason", strings.Contains(text, "its pod was replaced"), true)
}
