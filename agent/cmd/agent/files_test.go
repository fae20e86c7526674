package main

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOutputOfOneWorkerOpensAsInputOfAnother(t *testing.T) {
	first, second := startPod(t), startWorker(t)
	first.openKey()
	first.start(1, "echo 42 >output/answer", nil)
	first.end()
	root, parts := first.snapshot()

	wanted := fields{"seed": seed, "salt": salt, "inputs": root}
	second.openFrom(parts, wanted)
	text, err := os.ReadFile(filepath.Join(second.root.Input(), "answer"))
	must(t, err)
	equal(t, "input", string(text), "42\n")

	second.start(1, "sleep 60", nil)
	status, _ := second.call("POST", "/open", wanted)
	equal(t, "status when nothing changes", status, 200)
	status, _ = second.call("POST", "/open", fields{"seed": seed, "salt": salt})
	equal(t, "status when the files of a command would change", status, 409)
}

func TestOutputFollowsItsPlaceIntoAnotherPod(t *testing.T) {
	lost, next, reader := startPod(t), startWorker(t), startWorker(t)
	lost.openKey()
	lost.start(1, "echo 1 >output/log; echo 1 >input/best", nil)
	lost.end()
	root, parts := lost.snapshot()

	at := func(place int, roots ...string) fields {
		return fields{"seed": seed, "salt": salt, "place": place, "output": append([]string{}, roots...)}
	}
	first := at(0, root)
	first["checkpoint"] = []string{root} // It needs the same parts.
	next.openFrom(parts, first)
	next.start(2, "echo 2 >>output/log; echo 2 >input/best", nil)
	next.end()
	next.openFrom(parts, at(0, root)) // It returns to the snapshot.
	root, parts = next.snapshot()
	reader.openFrom(parts, at(0, root))
	reader.start(3, "cat output/log input/best", nil)
	equal(t, "files", reader.log(), "1\n1\n")
	reader.openFrom(parts, at(1))
	left, _ := os.ReadDir(reader.root.Output())
	equal(t, "files at another place", len(left), 0)
}

func TestInterruptedRestoreOfOutputIsCompletedByTheNextOrder(t *testing.T) {
	lost, next := startPod(t), startWorker(t)
	lost.openKey()
	lost.start(1, "echo 1 >output/log", nil)
	lost.end()
	root, parts := lost.snapshot()
	order := fields{"seed": seed, "salt": salt, "place": 0, "output": []string{root}}

	next.openFrom(map[string][]byte{root: parts[root]}, order)                           // The daemon dies before it has sent the rest.
	must(t, os.WriteFile(filepath.Join(next.root.Output(), "log"), []byte{0, 0}, 0o600)) // Begun, and of the right size.

	next.openFrom(parts, order)
	log, _ := os.ReadFile(filepath.Join(next.root.Output(), "log"))
	equal(t, "log", string(log), "1\n")
}

// openFrom opens trees, and sends the parts that the agent asks for.
func (p *pod) openFrom(parts map[string][]byte, order fields) {
	for range 8 { // Root, index and contents name each other.
		_, text := p.call("POST", "/open", order)
		for name, part := range parts {
			if strings.Contains(text, name) {
				status, _ := p.call("PUT", "/parts/"+name, bytes.NewReader(part))
				equal(p.t, "status", status, 200)
			}
		}
	}
}

func TestPartWithOtherBytesThanItsNameSaysIsRefused(t *testing.T) {
	p := startPod(t)
	status, _ := p.call("PUT", "/parts/0x"+strings.Repeat("ab", 32), strings.NewReader("other bytes"))
	equal(t, "status", status, 422)
}

const snapshotBytes = 1 << 20

// snapshot returns the root and the parts of /output.
func (p *pod) snapshot(options ...fields) (root string, parts map[string][]byte) {
	p.t.Helper()
	request := fields{"folder": "output", "maxBytes": snapshotBytes}
	for _, more := range options {
		maps.Copy(request, more)
	}
	answer := p.request("POST", "/snapshot", request)
	parts = map[string][]byte{}
	for {
		var head [36]byte
		_, err := io.ReadFull(answer.Body, head[:])
		must(p.t, err)
		name := "0x" + hex.EncodeToString(head[:32])
		length := binary.BigEndian.Uint32(head[32:])
		if length == 0 {
			return name, parts
		}
		parts[name] = make([]byte, length)
		_, err = io.ReadFull(answer.Body, parts[name])
		must(p.t, err)
	}
}

func TestDaemonMovesPartsOverTCPWithItsTokenAlone(t *testing.T) {
	p := startPod(t)
	ask := func(method, path, token string) int {
		request, err := http.NewRequest(method, "http://"+p.address+":29399"+path, strings.NewReader("{}"))
		must(t, err)
		request.Header.Set("Authorization", "Bearer "+token)
		answer, err := http.DefaultClient.Do(request)
		must(t, err)
		answer.Body.Close()
		return answer.StatusCode
	}
	p.call("GET", "/alive", nil) // It answers once it listens to both.
	equal(t, "without a token", ask("POST", "/snapshot", ""), http.StatusForbidden)
	p.call("PUT", "/direct", fields{"token": "secret"})
	for path, want := range map[string]int{"/snapshot": http.StatusBadRequest, "/open": http.StatusForbidden, "/exec?argv=true": http.StatusForbidden} {
		equal(t, path, ask("POST", path, "secret"), want)
	}
	equal(t, "with another token", ask("POST", "/snapshot", "other"), http.StatusForbidden)
}
