package door

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"net"
	"net/netip"
	"testing"
	"time"

	"dekuper.io/agent/internal/net/mesh"
)

const streamBytes = 1 << 30

// BenchmarkLink compares a connection between two providers with one TLS connection on the same machine.
func BenchmarkLink(b *testing.B) {
	left, _ := startPair(b)
	listener, err := net.Listen("tcp", netip.AddrPortFrom(mesh.Address(1), 0).String())
	must(b, err)
	defer listener.Close()
	port := listener.Addr().(*net.TCPAddr).Port
	dialer := net.Dialer{Control: mesh.Unpace} // As our own connections are.
	var plain, linked float64
	for b.Loop() {
		plain += rate(b, listener, func() (net.Conn, error) { return dialer.Dial("tcp", listener.Addr().String()) }, secured(b))
		linked += rate(b, listener, func() (net.Conn, error) { return left.connect(0, 1, port) }, nil)
	}
	b.ReportMetric(plain/float64(b.N)/1e6, "TLS-MB/s")
	b.ReportMetric(linked/plain, "of-TLS")
}

// rate sends a stream to the listener and returns its bytes per second.
func rate(b *testing.B, listener net.Listener, dial func() (net.Conn, error), security *tls.Config) float64 {
	b.Helper()
	done := make(chan time.Time)
	go func() {
		conn, err := listener.Accept()
		must(b, err)
		if security != nil {
			conn = tls.Server(conn, security)
		}
		buffer := make([]byte, 256<<10)
		for err == nil {
			_, err = conn.Read(buffer)
		}
		conn.Close()
		done <- time.Now()
	}()
	conn, err := dial()
	must(b, err)
	if security != nil {
		conn = tls.Client(conn, security)
	}
	begun, buffer := time.Now(), make([]byte, 256<<10)
	for range streamBytes / len(buffer) {
		_, err := conn.Write(buffer)
		must(b, err)
	}
	must(b, conn.(interface{ CloseWrite() error }).CloseWrite())
	elapsed := (<-done).Sub(begun)
	conn.Close()
	return streamBytes / elapsed.Seconds()
}

func secured(b *testing.B) *tls.Config {
	public, key, err := ed25519.GenerateKey(rand.Reader)
	must(b, err)
	empty := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	certificate, err := x509.CreateCertificate(rand.Reader, empty, empty, public, key)
	must(b, err)
	return &tls.Config{
		Certificates:       []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}},
		InsecureSkipVerify: true, DynamicRecordSizingDisabled: true,
	}
}
