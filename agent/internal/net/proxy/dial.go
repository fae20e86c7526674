package proxy

import (
	"context"
	"errors"
	"net"
	"strconv"

	"dekuper.io/agent/internal/net/gateway"
)

// dial connects to HOST:PORT through the gateway, and reports a refusal to OnRefusal.
func (p *Proxy) dial(ctx context.Context, target string) (*net.TCPConn, error) {
	conn, err := gateway.Dial(ctx, p.current, target)
	var refusal gateway.ReasonedRefusal
	if p.OnRefusal != nil && errors.As(err, &refusal) {
		host, service, _ := net.SplitHostPort(target) // A malformed target has no port either.
		if port, err := strconv.ParseUint(service, 10, 16); err == nil {
			p.OnRefusal(host, int(port), refusal.Reason)
		}
	}
	return conn, err
}
