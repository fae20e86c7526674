package mesh

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"math/big"
	"time"
)

// identify returns a certificate for a lease's key. Nothing in it counts except the key.
func identify(seed string) (tls.Certificate, error) {
	raw, err := hex.DecodeString(seed)
	if err != nil || len(raw) != ed25519.SeedSize {
		return tls.Certificate{}, fmt.Errorf("`key` must be %d bytes in hex", ed25519.SeedSize)
	}
	key := ed25519.NewKeyFromSeed(raw)
	empty := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(10, 0, 0)}
	certificate, err := x509.CreateCertificate(rand.Reader, empty, empty, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{certificate}, PrivateKey: key}, err
}

// secure returns settings for TLS with the one other worker that has the public key.
func secure(identity tls.Certificate, key string) *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		Certificates:                []tls.Certificate{identity},
		ClientAuth:                  tls.RequireAnyClientCert,
		InsecureSkipVerify:          true, // `VerifyConnection` does more.
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			if other, _ := state.PeerCertificates[0].PublicKey.(ed25519.PublicKey); hex.EncodeToString(other) != key {
				return fmt.Errorf("the other worker has the key %x, not %s", other, key)
			}
			return nil
		},
	}
}
