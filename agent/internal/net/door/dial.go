package door

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"dekuper.io/agent/internal/net/gateway"
	"dekuper.io/agent/internal/net/mesh"
)

// dialer connects to doors. Other providers choose the addresses, so only public ones are dialled, unless isPrivate.
type dialer struct{ isPrivate bool }

func (d dialer) check(_, address string, socket syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err == nil && !d.isPrivate && !gateway.IsPublic(to.Addr()) {
		return fmt.Errorf("%s is no public address", to.Addr())
	}
	return errors.Join(err, mesh.Unpace("", "", socket))
}

// dial connects to another door.
func (d dialer) dial(ctx context.Context, address string, first hello, token string) (*net.TCPConn, error) {
	conn, err := (&net.Dialer{Timeout: dialWithin, Control: d.check}).DialContext(ctx, "tcp", address)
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
