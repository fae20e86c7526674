package main

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
)

// sshToken requests a single-use SSH token from the agent, as the daemon does.
func (p *pod) sshToken() string {
	p.t.Helper()
	var keys struct{ Token string }
	_, text := p.call("POST", "/ssh", nil)
	must(p.t, json.Unmarshal([]byte(text), &keys))
	return keys.Token
}

// dialSSH connects to the pod's sshd through the tunnel. It returns nil if the token is rejected.
func (p *pod) dialSSH(token string) *ssh.Client {
	p.t.Helper()
	plain, err := net.Dial("tcp", p.address+":29399")
	must(p.t, err)
	p.t.Cleanup(func() { plain.Close() })
	io.WriteString(plain, "POST /tunnel HTTP/1.1\r\nHost: agent\r\n\r\n")
	_, err = http.ReadResponse(bufio.NewReader(plain), nil)
	must(p.t, err)
	secure := tls.Client(plain, &tls.Config{InsecureSkipVerify: true})
	_, err = io.WriteString(secure, token)
	must(p.t, err)
	conn, channels, requests, err := ssh.NewClientConn(secure, "", &ssh.ClientConfig{HostKeyCallback: ssh.InsecureIgnoreHostKey()})
	if err != nil {
		return nil
	}
	return ssh.NewClient(conn, channels, requests)
}

func (p *pod) runOverSSH(client *ssh.Client, script, input string) string {
	p.t.Helper()
	if client == nil {
		p.t.Fatal("no sshd answers")
	}
	session, err := client.NewSession()
	must(p.t, err)
	session.Stdin = strings.NewReader(input)
	output, err := session.Output(script)
	must(p.t, err)
	return string(output)
}

func TestSSHTokenWorksOnceAndOnlyForItsWorker(t *testing.T) {
	p := startPod(t)
	other := startWorker(t)
	p.start(1, "sleep 600", nil)
	other.start(1, "sleep 600", nil)
	refused, err := http.Post("http://"+p.address+":29399/ssh", "", nil)
	must(t, err)
	refused.Body.Close()
	equal(t, "asking for a token over TCP", refused.StatusCode, http.StatusForbidden)

	token := p.sshToken()
	equal(t, "a changed token", p.dialSSH("x"+token[1:]), nil)
	equal(t, "another worker", other.dialSSH(token), nil)
	largeInput := strings.Repeat("0123456789", 500_000)
	equal(t, "the bytes are whole", p.runOverSSH(p.dialSSH(token), "echo $ATTEMPT; cat", largeInput) == "1\n"+largeInput, true)
	equal(t, "a used token", p.dialSSH(token), nil)
}

func TestSSHAndItsTokensEndWithTheRun(t *testing.T) {
	p := startPod(t)
	p.start(1, "sleep 600", nil)
	open, unused, former := p.dialSSH(p.sshToken()), p.sshToken(), p.sshToken()
	p.runOverSSH(open, "true", "")
	p.stop()
	p.end()
	open.Wait()
	equal(t, "a token from before the stop", p.dialSSH(unused), nil)

	p.start(2, "sleep 600", nil)
	equal(t, "a token of the attempt before", p.dialSSH(former), nil)
	open = p.dialSSH(p.sshToken())
	equal(t, "the attempt", p.runOverSSH(open, "echo $ATTEMPT", ""), "2\n")
	p.run.Process.Kill()
	open.Wait()
}

func TestSSHLeavesBackgroundProgramsRunning(t *testing.T) {
	p := startPod(t)
	p.start(1, "sleep 600", nil)
	client := p.dialSSH(p.sshToken())
	sshd := p.runOverSSH(client, "(until [ -e go ]; do sleep 0.05; done; echo yes > output/alive) >/dev/null 2>&1 & printf $PPID", "")
	client.Close()
	p.runOverSSH(p.dialSSH(p.sshToken()), "while kill -0 "+sshd+"; do sleep 0.05; done", "")
	must(t, os.WriteFile(filepath.Join(string(p.root), "go"), nil, 0o644))
	p.waitForFile("alive")
}
