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
	maxConnections   = 1024
	handshakeTimeout = 10 * time.Second
	// idleTimeout aborts a request when no byte has been transferred for this long. Slow transfers have no
	// time limit.
	idleTimeout = time.Minute
)

type listenRequest struct {
	Host string
	Port int
	// Secret is the running daemon's secret, from which the TLS certificate and the keys of all access tokens
	// (tickets) are derived.
	Secret []byte
}

// connContextKey is the context key for a request's underlying TCP connection.
type connContextKey struct{}

// listen serves chunks over HTTPS, and relays ssh on the same port.
func (s *service) listen(_ context.Context, r listenRequest) (any, error) {
	identity, err := deriveCertificate(r.Secret)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(r.Host, strconv.Itoa(r.Port)))
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, codedErrorf("PORT_TAKEN", "partsPort: port %d is taken by another program.", r.Port)
	} else if err != nil {
		return nil, err
	}
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			s.handleRequest(w, request, r.Secret)
		}),
		ReadHeaderTimeout: handshakeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxMessageBytes,
		ErrorLog:          log.New(io.Discard, "", 0),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			socket := conn.(*tls.Conn).NetConn()
			s.clients.add(socket)
			return context.WithValue(ctx, connContextKey{}, socket)
		},
		ConnState: func(conn net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				s.clients.remove(conn.(*tls.Conn).NetConn())
			}
		},
	}
	config := &tls.Config{
		MinVersion:         tls.VersionTLS13,
		Certificates:       []tls.Certificate{identity},
		GetConfigForClient: s.relayIfTicketed,
	}
	go server.Serve(tls.NewListener(recordingListener{listener.(*net.TCPListener)}, config))
	return map[string]any{"port": listener.Addr().(*net.TCPAddr).Port, "certificate": identity.Certificate[0]}, nil
}

// deriveCertificate deterministically derives a self-signed certificate from the secret. Clients get the
// certificate from the daemon, and accept no other.
func deriveCertificate(secret []byte) (tls.Certificate, error) {
	key := ed25519.NewKeyFromSeed(deriveKey(secret, "certificate"))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "dekuper"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	}
	certificate, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{certificate}, PrivateKey: key}, err
}

func deriveKey(secret []byte, purpose string) []byte {
	key := hmac.New(sha256.New, secret)
	key.Write([]byte("dekuper part server 2 " + purpose))
	return key.Sum(nil)
}

// ticket is a verified access token. If tree is empty, the ticket grants all of the consumer's rights.
// Otherwise it grants only read access to the snapshot that tree identifies.
type ticket struct{ consumer, tree string }

// authenticate verifies the header `Authorization: Bearer IDENTITY KEY`, and returns the ticket that it
// stands for.
func authenticate(r *http.Request, secret []byte) (ticket, error) {
	identity, given, _ := strings.Cut(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), " ")
	var key ChunkID
	if key.UnmarshalText([]byte(given)) != nil || !hmac.Equal(key[:], deriveKey(secret, "ticket "+identity)) {
		return ticket{}, codedErrorf("PEER_UNREACHABLE", "The ticket is not one of the running daemon.")
	}
	consumer, tree, _ := strings.Cut(identity, ":")
	return ticket{consumer, tree}, nil
}

// readablePins selects the pins that the ticket may read. Upload pins are excluded: a consumer can add any
// chunk ID to an upload, and could otherwise read other consumers' chunks.
func (t ticket) readablePins() PinFilter { return PinFilter{"saved/" + t.consumer + "/", t.tree} }

func (s *service) handleRequest(w http.ResponseWriter, r *http.Request, secret []byte) {
	stream := idleTimeoutStream{w, r.Body, http.NewResponseController(w)}
	stream.extendDeadline()
	bearer, err := authenticate(r, secret)
	if err == nil {
		s.clients.markAuthenticated(r.Context().Value(connContextKey{}).(net.Conn))
	}
	var name ChunkID
	if err == nil && r.Method != http.MethodHead {
		err = name.UnmarshalText([]byte(strings.TrimPrefix(r.URL.Path, "/parts/")))
	}
	switch {
	case err != nil:
		w.Header().Set("Connection", "close")
	case r.Method == http.MethodHead:
	case r.Method == http.MethodGet:
		err = s.handleDownload(stream, name, bearer)
	case bearer.tree == "" && (r.Method == http.MethodPost || r.Method == http.MethodPut):
		var isStored bool
		if isStored, err = s.handleUpload(r, stream, name, bearer); err == nil {
			writeJSON(stream, http.StatusOK, map[string]any{"answer": map[string]bool{"isThere": isStored}})
		}
	default:
		err = codedErrorf("MESSAGE_INVALID", "%s: the ticket does not allow that.", r.Method)
	}
	if err == nil {
		return
	}
	coded := withErrorCode(err, "")
	if coded.Code == "" {
		coded = codedError{"INTERNAL", "The node failed. Its log shows the reason."}
		s.daemon.notify("failed", err.Error())
	}
	// Drain the request body first, because a client that is still sending would miss the response.
	if bearer.consumer != "" {
		_, _ = io.CopyN(io.Discard, stream, maxChunkBytes)
	}
	writeJSON(stream, http.StatusBadRequest, map[string]codedError{"failure": coded})
}

func writeJSON(w idleTimeoutStream, status int, value any) {
	text, _ := json.Marshal(value)
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	_, _ = w.Write(text)
}

func (s *service) handleDownload(w idleTimeoutStream, name ChunkID, bearer ticket) error {
	file, size, err := s.OpenPinned(name, bearer.readablePins())
	if err != nil {
		return err
	}
	defer file.Close()
	buffer := copyBufferPool.Get().(*[256 << 10]byte)
	defer copyBufferPool.Put(buffer)
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	if _, err := io.CopyBuffer(w, io.LimitReader(file, size), buffer[:]); err != nil {
		// The status line may already be sent, so aborting the response is the only way to report the error.
		panic(http.ErrAbortHandler)
	}
	s.countTraffic(&s.sentBytes, size)
	return nil
}

// idleTimeoutStream reads a request and writes its response, and fails if no byte is transferred for
// idleTimeout.
type idleTimeoutStream struct {
	http.ResponseWriter
	body       io.Reader
	controller *http.ResponseController
}

func (s idleTimeoutStream) extendDeadline() {
	deadline := time.Now().Add(idleTimeout)
	_ = s.controller.SetReadDeadline(deadline)
	_ = s.controller.SetWriteDeadline(deadline)
}

func (s idleTimeoutStream) Read(buffer []byte) (int, error) {
	s.extendDeadline()
	length, err := s.body.Read(buffer)
	if err != nil && err != io.EOF {
		err = codedErrorf("PEER_UNREACHABLE", "The part broke off: %v.", err)
	}
	return length, err
}

func (s idleTimeoutStream) Write(bytes []byte) (int, error) {
	s.extendDeadline()
	return s.ResponseWriter.Write(bytes)
}
