package serve

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"math/big"
	"net"
	"net/http"
	"sync"
	"time"

	"dekuper.io/agent/internal/net/tickets"
)

const handshakeTimeout = 10 * time.Second

// tunnel accepts TLS connections over the pod's network. Depending on its token, a connection is forwarded to
// the agent's API socket or to an sshd. The certificate and token are generated on first use.
type tunnel struct {
	socket     string
	once       sync.Once
	token      string
	identity   tls.Certificate
	err        error
	sshTickets tickets.Set[func(*tls.Conn)]
}

type tunnelCredentials struct {
	Certificate []byte `json:"certificate"`
	Token       string `json:"token"`
}

func (t *tunnel) ensureCredentials() error {
	t.once.Do(func() {
		public, private, _ := ed25519.GenerateKey(nil)
		template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(10, 0, 0)}
		var certificate []byte
		certificate, t.err = x509.CreateCertificate(rand.Reader, template, template, public, private)
		t.token = rand.Text()
		t.identity = tls.Certificate{Certificate: [][]byte{certificate}, PrivateKey: private}
	})
	return t.err
}

// describe handles `GET /keys`, which tells the daemon the tunnel's certificate and token.
func (t *tunnel) describe(w http.ResponseWriter, _ *http.Request) error {
	if err := t.ensureCredentials(); err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(tunnelCredentials{t.identity.Certificate[0], t.token})
}

// issueSingleUseToken responds with the tunnel's certificate and a new token. The connection that presents
// that token is passed to serve.
func (t *tunnel) issueSingleUseToken(w http.ResponseWriter, serve func(*tls.Conn)) error {
	if err := t.ensureCredentials(); err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(tunnelCredentials{t.identity.Certificate[0], t.sshTickets.Issue(serve)})
}

// open handles `POST /tunnel`. It upgrades the connection to TLS, and expects a token as the first bytes.
func (t *tunnel) open(w http.ResponseWriter, _ *http.Request) error {
	if err := t.ensureCredentials(); err != nil {
		return err
	}
	plain, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer plain.Close()
	_ = plain.SetDeadline(time.Now().Add(handshakeTimeout))
	_, _ = io.WriteString(plain, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: TLS\r\n\r\n")
	client := tls.Server(
		&batchingConn{Conn: plain},
		&tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{t.identity}},
	)
	given := make([]byte, len(t.token))
	if _, err := io.ReadFull(client, given); err != nil {
		return nil
	}
	_ = plain.SetDeadline(time.Time{})
	if hmac.Equal(given, []byte(t.token)) {
		t.forwardToSocket(client)
	} else if serve, isValid := t.sshTickets.Redeem(string(given)); isValid {
		serve(client)
	}
	return nil
}

func (t *tunnel) forwardToSocket(client *tls.Conn) {
	local, err := net.Dial("unix", t.socket)
	if err != nil {
		return
	}
	go func() {
		defer local.Close()
		copyFromTLS(local, client)
	}()
	copyToTLS(client, local)
}
