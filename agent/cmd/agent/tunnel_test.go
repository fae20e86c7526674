package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"testing"
)

func TestTunnelRequiresItsToken(t *testing.T) {
	p := startPod(t)
	var keys struct {
		Certificate []byte
		Token       string
	}
	_, text := p.call("GET", "/keys", nil)
	must(t, json.Unmarshal([]byte(text), &keys))
	address := p.address + ":29399"
	refused, err := http.Get("http://" + address + "/keys")
	must(t, err)
	refused.Body.Close()
	equal(t, "the keys over TCP", refused.StatusCode, http.StatusForbidden)

	isAccepted := func(token string) bool {
		plain, err := net.Dial("tcp", address)
		must(t, err)
		defer plain.Close()
		io.WriteString(plain, "POST /tunnel HTTP/1.1\r\nHost: agent\r\n\r\n")
		_, err = http.ReadResponse(bufio.NewReader(plain), nil)
		must(t, err)
		secure := tls.Client(plain, &tls.Config{InsecureSkipVerify: true})
		_, err = io.WriteString(secure, token+"GET /keys HTTP/1.1\r\nHost: agent\r\n\r\n")
		must(t, err)
		equal(t, "the certificate", bytes.Equal(secure.ConnectionState().PeerCertificates[0].Raw, keys.Certificate), true)
		response, err := http.ReadResponse(bufio.NewReader(secure), nil)
		return err == nil && response.StatusCode == http.StatusOK
	}
	equal(t, "with the token", isAccepted(keys.Token), true)
	equal(t, "with another", isAccepted("x"+keys.Token[1:]), false)
}
