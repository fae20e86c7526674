package main

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"dekuper.io/agent/internal/net/nettest"
	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/task"
)

const (
	seed = "0x0101010101010101010101010101010101010101010101010101010101010101"
	salt = "0x0202020202020202020202020202020202020202020202020202020202020202"
)

// patience is the longest time that a test waits for a state.
const patience = 3 * time.Minute

// The test program is the agent too, if this variable is set.
const agentVariable = "DEKUPER_TEST_IS_AGENT"

func TestMain(m *testing.M) {
	if os.Getenv(agentVariable) != "" {
		main()
	}
	// With -race, a data race ends an agent and so fails its test. By default each agent would also wait a second at its exit.
	os.Setenv("GORACE", "halt_on_error=1 atexit_sleep_ms=0")
	flag.Set("test.parallel", "6") // The tests mostly wait. The command line overrides this.
	os.Exit(m.Run())
}

// pod is a worker without Kubernetes: `run` is the first process of its own process namespace, as in a container.
type pod struct {
	t           *testing.T
	root        paths.Root
	address     string // Its IP address; each pod has one of the loopback network.
	helper, run *exec.Cmd
	client      *http.Client
	inputs      map[string][]byte // Parts.
}

// freeAddresses has the last bytes that no pod's address has. There are more pods than those, but never at once.
var freeAddresses = func() chan int32 {
	numbers := make(chan int32, 254)
	for number := range int32(cap(numbers)) {
		numbers <- number + 1
	}
	return numbers
}()

func startPod(t *testing.T) *pod {
	t.Helper()
	t.Parallel()
	return startWorker(t)
}

// startWorker starts another pod for a test that has one.
func startWorker(t *testing.T) *pod {
	t.Helper()
	requireContainers(t)
	folder, err := os.MkdirTemp("", "pod") // A socket's path must be short.
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(folder) })
	number := <-freeAddresses
	t.Cleanup(func() { freeAddresses <- number })
	p := &pod{t: t, root: paths.Root(folder), address: nettest.Address(number)}
	for _, path := range []string{p.root.Input(), p.root.Output(), p.root.Checkpoint(), p.root.Temporary(), folder + "/root"} {
		must(t, os.Mkdir(path, 0o755))
	}
	must(t, p.agent("init").Run())
	p.helper = p.agent("serve")
	must(t, p.helper.Start())
	p.run = p.agentInContainer("run")
	must(t, p.run.Start())
	t.Cleanup(func() {
		for _, command := range []*exec.Cmd{p.run, p.helper} {
			command.Process.Kill()
			command.Wait()
		}
	})
	transport := &http.Transport{Protocols: &http.Protocols{}, DialContext: p.connect}
	transport.Protocols.SetUnencryptedHTTP2(true)
	p.client = &http.Client{Transport: transport}
	t.Cleanup(transport.CloseIdleConnections)
	return p
}

func (p *pod) agent(words ...string) *exec.Cmd {
	command := exec.Command("/proc/self/exe", append([]string{"-root", string(p.root), "-peers", p.address + ":29399"}, words...)...)
	command.Env = append(os.Environ(), agentVariable+"=1", "FROM_IMAGE=yes", "HOME="+string(p.root)+"/root")
	command.Dir = string(p.root)
	command.Stderr = os.Stderr
	return command
}

// agentInContainer gives the agent a process namespace with its own /proc, where it is the first process.
func (p *pod) agentInContainer(words ...string) *exec.Cmd {
	program, err := os.Executable()
	must(p.t, err)
	return inContainer(p.agent(words...), program)
}

func inContainer(command *exec.Cmd, program string) *exec.Cmd {
	script := `mount --make-rprivate / && mount -t proc proc /proc && exec "$0" "$@"`
	command.Path, command.Args = "/bin/sh", append([]string{"sh", "-c", script, program}, command.Args[1:]...)
	command.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS}
	if os.Getuid() != 0 {
		command.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		command.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}}
		command.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}}
	}
	return command
}

// connect reaches the agent as the daemon does: over stdin and stdout of `agent connect`.
func (p *pod) connect(context.Context, string, string) (net.Conn, error) {
	command := p.agent("connect")
	in, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	go func() { io.Copy(in, far); in.Close() }()
	go func() { io.Copy(far, out); far.Close(); command.Wait() }()
	return near, command.Start()
}

func (p *pod) request(method, path string, body any) *http.Response {
	p.t.Helper()
	reader, raw := body.(io.Reader)
	if !raw {
		text, err := json.Marshal(body)
		must(p.t, err)
		reader = bytes.NewReader(text)
	}
	request, err := http.NewRequest(method, "http://pod"+path, reader)
	must(p.t, err)
	answer, err := p.client.Do(request)
	must(p.t, err)
	p.t.Cleanup(func() { answer.Body.Close() })
	return answer
}

// call makes a request and returns the whole answer.
func (p *pod) call(method, path string, body any) (status int, text string) {
	p.t.Helper()
	answer := p.request(method, path, body)
	all, err := io.ReadAll(answer.Body)
	must(p.t, err)
	return answer.StatusCode, string(all)
}

type fields map[string]any

// start starts a shell script as an attempt.
func (p *pod) start(attempt int, script string, more fields) {
	p.t.Helper()
	order := fields{
		"attempt": attempt, "command": []string{"/bin/sh", "-c", script}, "env": fields{"ATTEMPT": fmt.Sprint(attempt)},
		"workers": []string{p.address}, "runSeconds": 600, "graceSeconds": 120,
	}
	maps.Copy(order, more)
	if status, text := p.call("POST", "/start", order); status != 200 {
		p.t.Fatalf("start answered %d %s", status, text)
	}
}

func (p *pod) stop() { p.call("POST", "/stop", fields{"reason": "stopped"}) }

// waitFor follows the events until the state is as wanted.
func (p *pod) waitFor(wanted func(task.State) bool) task.State {
	p.t.Helper()
	lines := json.NewDecoder(p.request("GET", "/events", nil).Body)
	var state task.State
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); {
		state = task.State{}
		must(p.t, lines.Decode(&state))
		if wanted(state) {
			return state
		}
	}
	p.t.Fatalf("the state stays %+v", state)
	return state
}

// end waits until the newest attempt has ended.
func (p *pod) end() task.State {
	p.t.Helper()
	return p.waitFor(func(state task.State) bool { return state.Phase == "ended" })
}

// log returns the log until the attempt's end.
func (p *pod) log() string {
	_, text := p.call("GET", "/log?follow=true", nil)
	return text
}

// waitForFile waits until a command has written a file into /output, and returns its text.
func (p *pod) waitForFile(name string) (text string) {
	p.t.Helper()
	p.until("a command writes "+name, func() bool {
		read, _ := os.ReadFile(filepath.Join(p.root.Output(), name))
		text = string(read)
		return text != ""
	})
	return text
}

func (p *pod) until(what string, holds func() bool) {
	p.t.Helper()
	for deadline := time.Now().Add(patience); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			p.t.Fatalf("gave up waiting until %s", what)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, what string, got, wanted T) {
	t.Helper()
	if got != wanted {
		t.Errorf("%s: got %v, wanted %v", what, got, wanted)
	}
}
