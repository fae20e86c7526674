package serve

import (
	"crypto/tls"
	"io"
	"net/http"
	"time"
)

// sshdExitTimeout is how long `agent sshd` gets to exit after its client disconnects. It is then sent
// SIGTERM, which also ends any programs that the client left running.
const sshdExitTimeout = 10 * time.Second

// admitSSH handles `POST /ssh`. It responds with a single-use token that connects a client to a new `agent
// sshd`.
func (s *server) admitSSH(w http.ResponseWriter, _ *http.Request) error {
	admitted, _ := s.Now()
	return s.tunnel.issueSingleUseToken(w, func(client *tls.Conn) {
		// The daemon authorized the connection for one attempt and phase, so the token is void if either has
		// changed.
		if now, _ := s.Now(); now.Attempt == admitted.Attempt && now.Phase == admitted.Phase {
			s.serveSSH(client)
		}
	})
}

// serveSSH connects a client to a new `agent sshd`. It fails silently, because the client then falls back to
// a session through the daemon, which reports the cause.
func (s *server) serveSSH(client *tls.Conn) {
	release, err := s.callers.Reserve()
	if err != nil {
		return
	}
	defer release()
	sshd, err := s.StartUnframed([]string{s.root.Agent(), "sshd"})
	if err != nil {
		return
	}
	defer sshd.Close()
	beginShutdown := func() {
		sshd.CloseWrite()
		deadline := time.Now().Add(sshdExitTimeout)
		_ = sshd.SetDeadline(deadline)
		_ = client.SetDeadline(deadline)
	}
	go func() {
		copyFromTLS(sshd, client)
		beginShutdown()
	}()
	copyToTLS(client, sshd)
	beginShutdown()
	_, _ = io.Copy(io.Discard, sshd)
}
