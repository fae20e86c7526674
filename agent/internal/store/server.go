package store

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	mostConnections = 1024
	handshakeWithin = 10 * time.Second
	// Only silence ends a request, not a slow connection.
	silentFor = time.Minute
)

type listenRequest struct {
	Host string
	Port int
	// Secret is that of the running daemon. The certificate and the keys of all tickets follow from it.
	Secret []byte
}

// socketKey finds a request's TCP connection in its context.
type socketKey struct{}

// listen serves chunks over HTTPS, and relays ssh on the same port.
func (p *program) listen(_ context.Context, r listenRequest) (any, error) {
	identity, err := certificateOf(r.Secret)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(r.Host, strconv.Itoa(r.Port)))
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fail("PORT_TAKEN", "partsPort: port %d is taken by another program.", r.Port)
	} else if err != nil {
		return nil, err
	}
	server := &http.Server{
		Handler:           http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) { p.answer(w, request, r.Secret) }),
		ReadHeaderTimeout: handshakeWithin,
		IdleTimeout:       silentFor,
		MaxHeaderBytes:    mostWords,
		ErrorLog:          log.New(io.Discard, "", 0),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			socket := conn.(*tls.Conn).NetConn()
			p.clients.add(socket)
			return context.WithValue(ctx, socketKey{}, socket)
		},
		ConnState: func(conn net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				p.clients.remove(conn.(*tls.Conn).NetConn())
			}
		},
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{identity}, GetConfigForClient: p.divert}
	go server.Serve(tls.NewListener(recording{listener.(*net.TCPListener)}, config))
	return map[string]any{"port": listener.Addr().(*net.TCPAddr).Port, "certificate": identity.Certificate[0]}, nil
}

// certificateOf makes the same certificate for the same secret. No authority signs it: clients get it from the daemon.
func certificateOf(secret []byte) (tls.Certificate, error) {
	key := ed25519.NewKeyFromSeed(keyOf(secret, "certificate"))
	own := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "dekuper"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	}
	certificate, err := x509.CreateCertificate(nil, own, own, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{certificate}, PrivateKey: key}, err
}

func keyOf(secret []byte, use string) []byte {
	key := hmac.New(sha256.New, secret)
	key.Write([]byte("dekuper part server 2 " + use))
	return key.Sum(nil)
}

// ticket says what its bearer may do: all that a consumer may, or read one tree of the consumer's.
type ticket struct{ consumer, tree string }

// ticketOf checks `Authorization: Bearer IDENTITY KEY`.
func ticketOf(r *http.Request, secret []byte) (ticket, error) {
	identity, given, _ := strings.Cut(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), " ")
	var key Name
	if key.UnmarshalText([]byte(given)) != nil || !hmac.Equal(key[:], keyOf(secret, "ticket "+identity)) {
		return ticket{}, fail("PEER_UNREACHABLE", "The ticket is not one of the running daemon.")
	}
	consumer, tree, _ := strings.Cut(identity, ":")
	return ticket{consumer, tree}, nil
}

// scope has the pins that the ticket opens. Uploads are not among them, because consumers choose their names.
func (t ticket) scope() Scope { return Scope{"saved/" + t.consumer + "/", t.tree} }

func (p *program) answer(w http.ResponseWriter, r *http.Request, secret []byte) {
	stream := patient{w, r.Body, http.NewResponseController(w)}
	stream.wait()
	bearer, err := ticketOf(r, secret)
	if err == nil {
		p.clients.markTicketed(r.Context().Value(socketKey{}).(net.Conn))
	}
	var name Name
	if err == nil && r.Method != http.MethodHead {
		err = name.UnmarshalText([]byte(strings.TrimPrefix(r.URL.Path, "/parts/")))
	}
	switch {
	case err != nil:
		w.Header().Set("Connection", "close")
	case r.Method == http.MethodHead:
	case r.Method == http.MethodGet:
		err = p.give(stream, name, bearer)
	case bearer.tree == "" && (r.Method == http.MethodPost || r.Method == http.MethodPut):
		var isThere bool
		if isThere, err = p.take(r, stream, name, bearer); err == nil {
			writeJSON(stream, http.StatusOK, map[string]any{"answer": map[string]bool{"isThere": isThere}})
		}
	default:
		err = fail("MESSAGE_INVALID", "%s: the ticket does not allow that.", r.Method)
	}
	if err == nil {
		return
	}
	known := failureOf(err, "")
	if known.Code == "" {
		known = failure{"INTERNAL", "The node failed. Its log shows the reason."}
		p.daemon.tell("failed", err.Error())
	}
	if bearer.consumer != "" { // A client that is still sending would miss the answer.
		_, _ = io.CopyN(io.Discard, stream, maxSealed)
	}
	writeJSON(stream, http.StatusBadRequest, map[string]failure{"failure": known})
}

func writeJSON(w patient, status int, value any) {
	text, _ := json.Marshal(value)
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	_, _ = w.Write(text)
}

func (p *program) give(w patient, name Name, bearer ticket) error {
	file, size, err := p.Read(name, bearer.scope())
	if err != nil {
		return err
	}
	defer file.Close()
	piece := pieces.Get().(*[256 << 10]byte)
	defer pieces.Put(piece)
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	if _, err := io.CopyBuffer(w, io.LimitReader(file, size), piece[:]); err != nil {
		panic(http.ErrAbortHandler) // After the first bytes, only a broken stream can report an error.
	}
	p.count(&p.out, size)
	return nil
}

// patient is a request and its answer, which fail if no byte moves for `silentFor`.
type patient struct {
	http.ResponseWriter
	body    io.Reader
	control *http.ResponseController
}

func (p patient) wait() {
	end := time.Now().Add(silentFor)
	_, _ = p.control.SetReadDeadline(end), p.control.SetWriteDeadline(end)
}

func (p patient) Read(into []byte) (int, error) {
	p.wait()
	length, err := p.body.Read(into)
	if err != nil && err != io.EOF {
		err = fail("PEER_UNREACHABLE", "The part broke off: %v.", err)
	}
	return length, err
}

func (p patient) Write(bytes []byte) (int, error) {
	p.wait()
	return p.ResponseWriter.Write(bytes)
}
