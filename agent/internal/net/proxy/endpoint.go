package proxy

import (
	"crypto/subtle"
	"encoding/base64"
	"net/http"
	"net/url"
	"os"
)

// URLVariable moves the proxy to http://USER:PASSWORD@HOST:PORT. A pod that shares its machine's loopback interface needs an
// address of its own, and a login that keeps other accounts out.
const URLVariable = "DEKUPER_PROXY_URL"

type endpoint struct {
	address       string
	authorization string // Empty if no login is needed.
}

func configuredEndpoint() endpoint {
	configured, err := url.Parse(os.Getenv(URLVariable))
	if err != nil || configured.User == nil {
		return endpoint{address: Address}
	}
	return endpoint{configured.Host, "Basic " + base64.StdEncoding.EncodeToString([]byte(configured.User.String()))}
}

func (e endpoint) admits(r *http.Request) bool {
	given := r.Header.Get("Proxy-Authorization")
	return e.authorization == "" || subtle.ConstantTimeCompare([]byte(given), []byte(e.authorization)) == 1
}
