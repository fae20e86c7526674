package serve

import (
	"crypto/tls"
	"io"
	"net/http"
	"time"
)

// Time for `agent sshd` to end by itself once its client is gone. After it, SIGTERM also ends what the client has left running.
const sshdEndsWithin = 10 * time.Second

// admitSSH answers with a token that opens the tunnel once, to an `agent sshd` of its own.
func (s *server) admitSSH(w http.ResponseWriter, _ *http.Request) error {
	admitted, _ := s.Now()
	return s.tunnel.describeOnce(w, func(client *tls.Conn) {
		// The daemon has allowed this for the run as it was then.
		if now, _ := s.Now(); now.Attempt == admitted.Attempt && now.Phase == admitted.Phase {
			s.serveSSH(client)
		}
	})
}

// serveSSH says nothing if it fails. The client then opens a session through the daemon, which gives the reason.
func (s *server) serveSSH(client *tls.Conn) {
	leave, err := s.callers.Reserve()
	if err != nil {
		return
	}
	defer leave()
	sshd, err := s.StartUnframed([]string{s.root.Agent(), "sshd"})
	if err != nil {
		return
	}
	defer sshd.Close()
	end := func() {
		sshd.CloseWrite()
		by := time.Now().Add(sshdEndsWithin)
		_, _ = sshd.SetDeadline(by), client.SetDeadline(by)
	}
	go func() {
		copyIn(sshd, client)
		end()
	}()
	copyOut(client, sshd)
	end()
	_, _ = io.Copy(io.Discard, sshd)
}
