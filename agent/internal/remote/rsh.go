// Package remote starts commands on other workers of the run, like ssh.
package remote

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/sessions/frames"
	"dekuper.io/agent/internal/userland"
)

// Port is the TCP port on which the agents of a run reach each other.
const Port = "29399"

const (
	exitFailed = 255 // Exit code of ssh if the connection fails.
	dialWithin = 5 * time.Second
)

// Rsh runs a command at another worker and returns its exit code. As with ssh, a shell there reads the words as one line.
func Rsh(root paths.Root, host string, words []string) (int, error) {
	token, err := os.ReadFile(root.PeerToken())
	if err != nil {
		return exitFailed, fmt.Errorf("cannot read the run's token: %w", err)
	}
	shell := []string{"/bin/sh", "-c", strings.Join(words, " ")}
	if os.Getenv(userland.SetupScript) != "" { // The other worker may not be ready yet.
		shell = append([]string{root.Agent(), "setup"}, shell...)
	}
	query := url.Values{"argv": shell, "attempt": {os.Getenv("ATTEMPT")}}
	target := url.URL{Scheme: "http", Host: net.JoinHostPort(host, Port), Path: "/exec", RawQuery: query.Encode()}
	body, stdin := io.Pipe()
	request, err := http.NewRequest(http.MethodPost, target.String(), body)
	if err != nil {
		return exitFailed, err
	}
	request.Header.Set("Authorization", "Bearer "+string(token))
	go func() {
		input := (&frames.Writer{Out: stdin}).Stream(frames.Stdin)
		if _, err := io.Copy(input, os.Stdin); err == nil {
			input.Write(nil)
		}
	}()
	transport := &http.Transport{Protocols: &http.Protocols{}, DialContext: (&net.Dialer{Timeout: dialWithin}).DialContext}
	transport.Protocols.SetUnencryptedHTTP2(true)
	answer, err := transport.RoundTrip(request)
	if err != nil {
		return exitFailed, fmt.Errorf("cannot reach %s: %w", host, err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		why, _ := io.ReadAll(answer.Body)
		return exitFailed, fmt.Errorf("%s refuses the command: %s", host, why)
	}
	exitCode, err := frames.Join(answer.Body, os.Stdout, os.Stderr)
	if err != nil {
		return exitFailed, fmt.Errorf("lost the connection to %s: %w", host, err)
	}
	return exitCode, nil
}
