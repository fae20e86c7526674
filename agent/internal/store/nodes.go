package store

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// mostNodes is the number of other nodes to which connections are kept.
const mostNodes = 64

// way is a ticket for another node's store.
type way struct {
	Host, Identity, Key string
	Port                int
	Certificate         []byte
}

// nodes keeps the connections to other nodes, by their certificates.
type nodes struct {
	lock       sync.Mutex
	transports map[string]*http.Transport
}

func (n *nodes) transportTo(certificate []byte) *http.Transport {
	n.lock.Lock()
	defer n.lock.Unlock()
	if known := n.transports[string(certificate)]; known != nil {
		return known
	}
	if n.transports == nil || len(n.transports) == mostNodes {
		n.transports = map[string]*http.Transport{} // Their idle connections end by themselves.
	}
	fresh := &http.Transport{
		DialContext:         (&net.Dialer{Timeout: handshakeWithin}).DialContext,
		TLSHandshakeTimeout: handshakeWithin, ResponseHeaderTimeout: silentFor, IdleConnTimeout: silentFor / 2,
		MaxResponseHeaderBytes: mostWords, MaxIdleConnsPerHost: 4 * lanes(), DisableCompression: true,
		TLSClientConfig: &tls.Config{
			MinVersion:         tls.VersionTLS13,
			InsecureSkipVerify: true, // The certificate is compared instead.
			VerifyConnection: func(state tls.ConnectionState) error {
				if !bytes.Equal(state.PeerCertificates[0].Raw, certificate) {
					return errors.New("another program answers there")
				}
				return nil
			},
		},
	}
	n.transports[string(certificate)] = fresh
	return fresh
}

type copyRequest struct {
	Upload upload
	Names  []Name
	From   way
}

// copy gets the chunks of an upload from another node, over several connections.
func (p *program) copy(ctx context.Context, r copyRequest) (any, error) {
	t := p.newTransfer(ctx, 0, make(chan struct{}, lanes()))
	for _, name := range r.Names {
		if !t.start(name, func() (int64, error) { return 0, p.fetch(t.ctx, r, name) }) {
			break
		}
	}
	return nil, t.wait()
}

func (p *program) fetch(ctx context.Context, r copyRequest, name Name) error {
	if isThere, err := p.offer(ctx, r.Upload, name); isThere || err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	address := net.JoinHostPort(r.From.Host, strconv.Itoa(r.From.Port))
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/parts/"+name.String(), nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+r.From.Identity+" "+r.From.Key)
	answer, err := p.nodes.transportTo(r.From.Certificate).RoundTrip(request)
	if err != nil {
		return unreachable(err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fail("BLOB_NOT_FOUND", "The other node does not give the part %s.", name)
	}
	silence := time.AfterFunc(silentFor, cancel)
	defer silence.Stop()
	return p.accept(ctx, r.Upload, name, answer.ContentLength, watched{answer.Body, silence})
}

func unreachable(err error) error {
	return fail("PEER_UNREACHABLE", "The other node's part server does not answer: %v.", err)
}

// watched is a stream whose every byte sets a timer back.
type watched struct {
	io.Reader
	silence *time.Timer
}

func (w watched) Read(into []byte) (int, error) {
	length, err := w.Reader.Read(into)
	if w.silence.Reset(silentFor); err != nil && err != io.EOF {
		err = unreachable(err)
	}
	return length, err
}
