package store

import (
	"context"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// fakeBucket is an HTTPS server that holds one object, together with a store that is allowed to reach it on
// loopback.
type fakeBucket struct {
	*service
	*httptest.Server
	object string
	// statuses is a queue of HTTP statuses with which the next requests are answered.
	statuses []int
	requests atomic.Int64
}

func newFakeBucket(t *testing.T) *fakeBucket {
	b := &fakeBucket{service: &service{Store: openStore(t, t.TempDir())}}
	b.Server = httptest.NewTLSServer(b)
	t.Cleanup(b.Server.Close)
	b.egress.isPublic = netip.Addr.IsLoopback
	b.egress.proxyFor = http.ProxyURL(nil)
	b.egress.loadRootCAs = func(context.Context) ([]string, error) {
		return []string{string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: b.Certificate().Raw}))}, nil
	}
	putChunks(t, b.Store, "saved/a", "first", "second")
	return b
}

func (b *fakeBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.requests.Add(1)
	body, _ := io.ReadAll(r.Body)
	b.lock.Lock()
	defer b.lock.Unlock()
	switch {
	case len(b.statuses) > 0:
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(b.statuses[0])
		b.statuses = b.statuses[1:]
		io.WriteString(w, "<Error><Code>Why</Code></Error>")
	case r.Method == http.MethodGet:
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(b.object))
	case r.ContentLength == int64(len(body)) && r.Header.Get("Signed") == "yes":
		b.object = string(body)
	}
}

func (b *fakeBucket) pushTo(t *testing.T, address string, own ...string) error {
	to := presignedURL{address + "/0?secret", map[string]string{"signed": "yes"}, own}
	_, err := b.pushToBucket(t.Context(), pushRequest{to, []ChunkID{chunkIDOf("second"), chunkIDOf("first")}})
	return err
}

func expectError(t *testing.T, err error, code, message string) {
	t.Helper()
	if err == nil || withErrorCode(err, "").Code != code || !strings.Contains(err.Error(), message) || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %#v, expected %s with %q", err, code, message)
	}
}

func TestChunksArePushedAsOneObjectAndPulledByRange(t *testing.T) {
	b := newFakeBucket(t)
	must(t, b.pushTo(t, b.URL))
	must(t, b.DropPins("saved/a"))
	expectError(t, b.pushTo(t, b.URL), "BLOB_NOT_FOUND", "does not have")
	pull := func(offset, size int64) error {
		_, err := b.pullFromBucket(t.Context(), pullRequest{presignedURL{URL: b.URL + "/0?secret"}, "given/a", []ChunkInfo{{chunkIDOf("first"), size}}, offset})
		return err
	}
	expectError(t, pull(5, 5), "BLOB_CORRUPT", "not")
	expectError(t, pull(99, 5), "BUCKET_REFUSED", "the bucket answered 416")
	must(t, pull(6, 5))
	if contentsOnDisk(b.Store) != "first" || b.object != "secondfirst" {
		t.Errorf("the store has %q, and the bucket %q", contentsOnDisk(b.Store), b.object)
	}
}

func TestAdjacentChunksArePulledWithOneRequestUpToADamagedOne(t *testing.T) {
	b := newFakeBucket(t)
	b.object = "-onetwosiX"
	one, two, six := chunkIDOf("one"), chunkIDOf("two"), chunkIDOf("six")
	_, err := b.pullFromBucket(t.Context(), pullRequest{presignedURL{URL: b.URL}, "given/a", []ChunkInfo{{one, 3}, {two, 3}, {six, 3}}, 1})
	expectError(t, err, "BLOB_CORRUPT", six.String())
	if missing := b.MissingChunks([]ChunkID{one, two, six}); len(missing) != 1 || b.requests.Load() != 1 {
		t.Errorf("%v are missing after %d requests", missing, b.requests.Load())
	}
}

func TestOnlyTransientErrorsAreRetriedAndRedirectsAreNotFollowed(t *testing.T) {
	b := newFakeBucket(t)
	b.statuses = []int{503, 500, 200, 500, 500, 500, 403, 307}
	must(t, b.pushTo(t, b.URL))
	for _, message := range []string{"500 Why", "403 Why", "307 Why"} {
		expectError(t, b.pushTo(t, b.URL), "BUCKET_REFUSED", "the bucket answered "+message)
	}
	if b.requests.Load() != 8 {
		t.Errorf("got %d requests", b.requests.Load())
	}
}

func TestPresignedURLCannotReachForbiddenAddresses(t *testing.T) {
	for _, isProxied := range []bool{false, true} {
		b := newFakeBucket(t)
		var tunnels atomic.Int64
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			tunnels.Add(1)
			upstream, _ := net.Dial("tcp", b.Listener.Addr().String())
			client, _, _ := http.NewResponseController(w).Hijack()
			io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
			go io.Copy(upstream, client)
			io.Copy(client, upstream)
		}))
		defer proxy.Close()
		if address, _ := url.Parse(proxy.URL); isProxied {
			b.egress.proxyFor = http.ProxyURL(address)
		}
		byName := strings.Replace(b.URL, "127.0.0.1", "localhost", 1)
		for _, address := range []string{b.URL, byName} {
			expectError(t, b.pushTo(t, address, "127.0.0.1", "::1"), "BUCKET_REFUSED", "which tasks may not reach")
			b.egress.isPublic = isPublic
			expectError(t, b.pushTo(t, address), "BUCKET_REFUSED", "which tasks may not reach")
			b.egress.isPublic = netip.Addr.IsLoopback
		}
		if b.requests.Load()+tunnels.Load() > 0 {
			t.Error("a request got through")
		}
		must(t, b.pushTo(t, b.URL))
		if isProxied != (tunnels.Load() == 1) {
			t.Errorf("got %d tunnels", tunnels.Load())
		}
	}
}

func TestAnUntrustedCertificateIsRefused(t *testing.T) {
	b := newFakeBucket(t)
	b.egress.loadRootCAs = func(context.Context) ([]string, error) { return nil, nil }
	expectError(t, b.pushTo(t, b.URL), "BUCKET_REFUSED", "certificate")
}

// This test and the next one only call the predicates, and open no connection.
func TestIPv6FormsOfIPv4AddressesAreNotPublic(t *testing.T) {
	for text, want := range map[string]bool{"93.184.215.15": true, "2606:2800::1": true, "::ffff:93.184.215.15": false, "64:ff9b::5db8:d70f": false, "10.0.0.1": false} {
		if isPublic(netip.MustParseAddr(text)) != want {
			t.Errorf("%s: expected %t", text, want)
		}
	}
}

func TestTheMailPortIsClosed(t *testing.T) {
	for port, want := range map[string]bool{"25": true, "025": true, "250": false, "": false} {
		if isMailPort(port) != want {
			t.Errorf("%q: expected %t", port, want)
		}
	}
}
