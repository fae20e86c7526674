package serve

import (
	"crypto/tls"
	"io"
	"net/http"
	"time"
)

// Time for `agent sshd` to end by itself once its client is gone. After it, SIGTERM also ends what the client has left running.
const sshdExitTimeout = 10 * time.Second

// admitSSH answers with a token that opens the tunnel once, to an `agent sshd` of its own.
func (s *server) admitSSH(w http.ResponseWriter, _ *http.Request) error {
	admitted, _ := s.Now()
	return s.tunnel.issueSingleUseToken(w, func(client *tls.Conn) {
		// The daemon has allowed this for the run as it was then.
		if now, _ := s.Now(); now.Attempt == admitted.Attempt && now.Phase == admitted.Phase {
			s.serveSSH(client)
		}
	})
}

// serveSSH says nothing if it fails. The client then opens a session through the daemon, which gives the reason.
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
		_, _ = sshd.SetDeadline(deadline), client.SetDeadline(deadline)
	}
	go func() {
		copyFromTLS(sshd, client)
		beginShutdown()
	}()
	copyToTLS(client, sshd)
	beginShutdown()
	_, _ = io.Copy(io.Discard, sshd)
}
