package proxy

import (
	"crypto/subtle"
	"encoding/base64"
	"net/http"
	"net/url"
	"os"
)

// URLVariable is the environment variable that overrides the proxy's address, in the form
// http://USER:PASSWORD@HOST:PORT. When pods share the machine's loopback interface, each proxy needs a
// separate address, and credentials to keep the machine's other users out.
const URLVariable = "DEKUPER_PROXY_URL"

// endpoint is the address on which the proxy listens, and the login that it requires.
type endpoint struct {
	address string
	// authorization is the expected Proxy-Authorization header, or empty if no login is needed.
	authorization string
}

func configuredEndpoint() endpoint {
	configured, err := url.Parse(os.Getenv(URLVariable))
	if err != nil || configured.User == nil {
		return endpoint{address: Address}
	}
	return endpoint{configured.Host, "Basic " + base64.StdEncoding.EncodeToString([]byte(configured.User.String()))}
}

// admits reports whether a request carries the required proxy credentials.
func (e endpoint) admits(r *http.Request) bool {
	given := r.Header.Get("Proxy-Authorization")
	return e.authorization == "" || subtle.ConstantTimeCompare([]byte(given), []byte(e.authorization)) == 1
}
