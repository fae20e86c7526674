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

const handshakeWithin = 10 * time.Second

// tunnel is a way into the pod over its network, with TLS: to the daemon's socket, or to a consumer's sshd. Its keys are made on first use.
type tunnel struct {
	socket   string
	once     sync.Once
	token    string
	identity tls.Certificate
	err      error
	guests   tickets.Set[func(*tls.Conn)]
}

type keys struct {
	Certificate []byte `json:"certificate"`
	Token       string `json:"token"`
}

func (t *tunnel) prepare() error {
	t.once.Do(func() {
		public, private, _ := ed25519.GenerateKey(nil)
		empty := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(10, 0, 0)}
		var certificate []byte
		certificate, t.err = x509.CreateCertificate(rand.Reader, empty, empty, public, private)
		t.token, t.identity = rand.Text(), tls.Certificate{Certificate: [][]byte{certificate}, PrivateKey: private}
	})
	return t.err
}

// describe tells the daemon which certificate to expect, and which token to send.
func (t *tunnel) describe(w http.ResponseWriter, _ *http.Request) error {
	if err := t.prepare(); err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(keys{t.identity.Certificate[0], t.token})
}

// describeOnce does the same with a new token, whose one connection goes to `serve`.
func (t *tunnel) describeOnce(w http.ResponseWriter, serve func(*tls.Conn)) error {
	if err := t.prepare(); err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(keys{t.identity.Certificate[0], t.guests.Issue(serve)})
}

// open upgrades a connection to TLS, whose first bytes must be a token.
func (t *tunnel) open(w http.ResponseWriter, _ *http.Request) error {
	if err := t.prepare(); err != nil {
		return err
	}
	plain, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer plain.Close()
	_ = plain.SetDeadline(time.Now().Add(handshakeWithin))
	_, _ = io.WriteString(plain, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: TLS\r\n\r\n")
	far := tls.Server(&batched{Conn: plain}, &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{t.identity}})
	given := make([]byte, len(t.token))
	if _, err := io.ReadFull(far, given); err != nil {
		return nil
	}
	_ = plain.SetDeadline(time.Time{})
	if hmac.Equal(given, []byte(t.token)) {
		t.joinSocket(far)
	} else if serve, isValid := t.guests.Use(string(given)); isValid {
		serve(far)
	}
	return nil
}

func (t *tunnel) joinSocket(far *tls.Conn) {
	near, err := net.Dial("unix", t.socket)
	if err != nil {
		return
	}
	go func() {
		defer near.Close()
		copyIn(near, far)
	}()
	copyOut(far, near)
}
