package serve

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"dekuper.io/agent/internal/container"
	"dekuper.io/agent/internal/sessions/frames"
)

const (
	dialWithin  = 5 * time.Second
	statsWithin = 10 * time.Second
	// Maximum size of the stats, in bytes. The task could impersonate our program and write endlessly.
	mostStats = 64 << 10
)

// exec runs a command beside the task's. The request and the response carry its streams as frames. With
// `session`, the caller can reconnect after the connection broke.
func (s *server) exec(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	name := query.Get("session")
	if open := s.callers.Find(name); open != nil {
		open.Join(r.Context(), r.Body, begin(w))
		return nil
	}
	if query.Get("again") == "true" {
		if !s.callers.Had(name) {
			return refuse(http.StatusGone, "the command has ended meanwhile: its pod was replaced")
		}
		return refuse(http.StatusGone, "the command has ended meanwhile")
	}
	if name != "" {
		streams, err := s.startOrAttach(r)
		if err != nil {
			return err
		}
		added, err := s.callers.Add(name, streams)
		if err != nil {
			return refusal{http.StatusTooManyRequests, err}
		}
		added.Join(r.Context(), r.Body, begin(w))
		return nil
	}
	streams, err := s.startBeside(r)
	if err != nil {
		return err
	}
	defer streams.Close()
	defer context.AfterFunc(r.Context(), streams.End)()
	go io.Copy(streams, r.Body)
	io.Copy(begin(w), streams)
	return nil
}

// startOrAttach returns the streams for a new session: those of the terminal named in `attach`, or else a new command's.
func (s *server) startOrAttach(r *http.Request) (io.ReadWriteCloser, error) {
	start := func() (io.ReadWriteCloser, error) { return s.startBeside(r) }
	if name := r.URL.Query().Get("attach"); name != "" {
		return s.callers.Attach(name, start)
	}
	return start()
}

// startBeside starts the command that a request names in `argv`, or else a shell.
func (s *server) startBeside(r *http.Request) (*container.Command, error) {
	query := r.URL.Query()
	command := append([]string{s.root.Agent(), "shell"}, query["argv"]...)
	var terminal *frames.Size
	env := map[string]string{}
	if text := query.Get("terminal"); text != "" {
		if err := json.Unmarshal([]byte(text), &terminal); err != nil {
			return nil, refuse(http.StatusBadRequest, "`terminal` is %q; it must be a size in JSON.", text)
		}
		env["TERM"] = query.Get("term")
	}
	attempt, _ := strconv.Atoi(query.Get("attempt"))
	return s.StartBeside(r.Context(), attempt, command, terminal, env)
}

// dial forwards frames between the caller and a TCP port on this pod's loopback address.
func dial(w http.ResponseWriter, r *http.Request) error {
	port := r.URL.Query().Get("port")
	found, err := net.DialTimeout("tcp", net.JoinHostPort("127.0.0.1", port), dialWithin)
	if err != nil { // Some programs listen only on the IPv6 loopback address.
		found, err = net.DialTimeout("tcp", net.JoinHostPort("::1", port), dialWithin)
	}
	if err != nil {
		return refuse(http.StatusNotFound, "nothing listens on port %s", port)
	}
	defer found.Close()
	defer context.AfterFunc(r.Context(), func() { found.Close() })() // This ends a write that the program does not read.
	if err := frames.JoinConn(r.Body, begin(w), found.(*net.TCPConn)); err != nil {
		panic(http.ErrAbortHandler) // Only a broken stream can report an error now.
	}
	return nil
}

// stats returns the resource usage of the task's container. Only a program in that container can read it. With
// `disk=false`, it counts no files.
func (s *server) stats(w http.ResponseWriter, r *http.Request) error {
	streams, err := s.StartBeside(r.Context(), 0, []string{s.root.Agent(), "stats", "disk=" + r.URL.Query().Get("disk")}, nil, nil)
	if err != nil {
		return err
	}
	defer streams.Close()
	streams.SetDeadline(time.Now().Add(statsWithin))
	var text, problem bytes.Buffer
	if exitCode, err := frames.Join(io.LimitReader(streams, mostStats), &text, &problem); err != nil || exitCode != 0 {
		return errors.Join(errors.New("the container's figures cannot be read: "+problem.String()), err)
	}
	_, err = text.WriteTo(w)
	return err
}

// begin starts a response that sends each write at once. The caller waits for the status before it sends data.
func begin(w http.ResponseWriter) io.Writer {
	answer := flushing{w, http.NewResponseController(w)}
	answer.stream.Flush()
	return answer
}

type flushing struct {
	io.Writer
	stream *http.ResponseController
}

func (f flushing) Write(text []byte) (int, error) {
	length, err := f.Writer.Write(text)
	return length, errors.Join(err, f.stream.Flush())
}
