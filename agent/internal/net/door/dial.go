package door

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"

	"dekuper.io/agent/internal/net/mesh"
)

// dialer connects to doors. Other providers choose the addresses, so the rules apply, unless isPrivate.
type dialer struct {
	isPrivate bool
	rules     *atomic.Pointer[dialRules]
}

// dial connects to another door.
func (d dialer) dial(ctx context.Context, address string, first hello, token string) (*net.TCPConn, error) {
	check := func(_, resolved string, socket syscall.RawConn) error {
		to, err := netip.ParseAddrPort(resolved)
		if err == nil && !d.isPrivate && !d.currentRules().allow(address, to.Addr()) {
			return errRefused
		}
		return errors.Join(err, mesh.Unpace("", "", socket))
	}
	conn, err := (&net.Dialer{Timeout: dialWithin, Control: check}).DialContext(ctx, "tcp", address)
	if errors.Is(err, errRefused) {
		// Go's own error would tell a stranger what the name resolves to.
		return nil, fmt.Errorf("%w: %s", errRefused, address)
	}
	if err != nil {
		return nil, err
	}
	far := conn.(*net.TCPConn)
	endure(far)
	stop := context.AfterFunc(ctx, func() { far.Close() })
	if err := greet(far, first, token); err != nil {
		far.Close()
		return nil, err
	}
	if !stop() {
		return nil, ctx.Err()
	}
	return far, nil
}
