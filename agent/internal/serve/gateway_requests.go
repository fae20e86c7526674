package serve

import (
	"net"
	"net/http"

	"dekuper.io/agent/internal/net/gateway"
	"dekuper.io/agent/internal/net/proxy"
)

// useGateway opens the task's proxy to the Internet, or switches it to another gateway.
func useGateway(proxy *proxy.Proxy) handler {
	return func(_ http.ResponseWriter, r *http.Request) error {
		var way gateway.Way
		if err := readJSON(r, &way); err != nil {
			return err
		}
		if net.ParseIP(way.Address) == nil || way.Token == "" {
			return refuse(http.StatusBadRequest, "`address` is %q; it must be an IP address, and `token` not empty.", way.Address)
		}
		return proxy.Use(way)
	}
}
