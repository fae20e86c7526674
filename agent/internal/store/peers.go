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

// maxCachedPeers limits the number of other nodes to which connections are kept open.
const maxCachedPeers = 64

// peerConcurrency returns how many chunks one request fetches at once. A distant node needs many connections
// however few cores there are, and each costs only a small buffer. A client sends four requests at a time.
func peerConcurrency() int { return min(max(transferConcurrency(), 16), guaranteedPerHost/4) }

// peerEndpoint is the address of another node's store, with the credentials for reading from it.
type peerEndpoint struct {
	Host, Identity, Key string
	Port                int
	Certificate         []byte
}

// peerTransports caches one HTTP transport for each other node, keyed by that node's certificate.
type peerTransports struct {
	lock       sync.Mutex
	transports map[string]*http.Transport
}

func (p *peerTransports) transportTo(certificate []byte) *http.Transport {
	p.lock.Lock()
	defer p.lock.Unlock()
	if cached := p.transports[string(certificate)]; cached != nil {
		return cached
	}
	if p.transports == nil || len(p.transports) == maxCachedPeers {
		// The dropped transports need no cleanup, because their idle connections time out.
		p.transports = map[string]*http.Transport{}
	}
	transport := &http.Transport{
		DialContext:         (&net.Dialer{Timeout: handshakeTimeout}).DialContext,
		TLSHandshakeTimeout: handshakeTimeout, ResponseHeaderTimeout: idleTimeout, IdleConnTimeout: idleTimeout / 2,
		MaxResponseHeaderBytes: maxMessageBytes, MaxIdleConnsPerHost: 4 * peerConcurrency(), DisableCompression: true,
		TLSClientConfig: &tls.Config{
			MinVersion: tls.VersionTLS13,
			// VerifyConnection checks the pinned certificate instead of a chain of trust.
			InsecureSkipVerify: true,
			VerifyConnection: func(state tls.ConnectionState) error {
				if !bytes.Equal(state.PeerCertificates[0].Raw, certificate) {
					return errors.New("another program answers there")
				}
				return nil
			},
		},
	}
	p.transports[string(certificate)] = transport
	return transport
}

type copyRequest struct {
	Upload uploadTarget
	Names  []ChunkID
	From   peerEndpoint
}

// copyFromPeer downloads the chunks of an upload from another node, over several connections.
func (s *service) copyFromPeer(ctx context.Context, r copyRequest) (any, error) {
	t := s.newTransfer(ctx, 0, make(chan struct{}, peerConcurrency()))
	for _, name := range r.Names {
		if !t.start(name, func() (int64, error) { return 0, s.fetchFromPeer(t.ctx, r, name) }) {
			break
		}
	}
	return nil, t.wait()
}

func (s *service) fetchFromPeer(ctx context.Context, r copyRequest, name ChunkID) error {
	if isStored, err := s.pinIfStored(ctx, r.Upload, name); isStored || err != nil {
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
	response, err := s.peers.transportTo(r.From.Certificate).RoundTrip(request)
	if err != nil {
		return peerUnreachableError(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return codedErrorf("BLOB_NOT_FOUND", "The other node does not give the part %s.", name)
	}
	idleTimer := time.AfterFunc(idleTimeout, cancel)
	defer idleTimer.Stop()
	return s.storeUploadedChunk(ctx, r.Upload, name, response.ContentLength, peerReader{response.Body, idleTimer})
}

func peerUnreachableError(err error) error {
	return codedErrorf("PEER_UNREACHABLE", "The other node's part server does not answer: %v.", err)
}

// peerReader resets an idle timer on every read, and reports read errors as PEER_UNREACHABLE.
type peerReader struct {
	io.Reader
	idleTimer *time.Timer
}

func (r peerReader) Read(buffer []byte) (int, error) {
	length, err := r.Reader.Read(buffer)
	r.idleTimer.Reset(idleTimeout)
	if err != nil && err != io.EOF {
		err = peerUnreachableError(err)
	}
	return length, err
}
