package gateway

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"
)

// After the loss of its machine, a gateway is replaced within seconds.
const (
	comesBack = 20 * time.Second
	retry     = 250 * time.Millisecond
)

// Way is the address and token with which a worker reaches the gateway of its lease.
type Way struct {
	Address string `json:"address"` // The gateway's IP address.
	Token   string `json:"token"`
}

// Dial returns a connection to HOST:PORT through the gateway, or the `Refusal`. It waits for a missing gateway.
func Dial(ctx context.Context, way func() Way, target string) (*net.TCPConn, error) {
	near, err := reach(ctx, way, target)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { near.Close() })
	answer := make([]byte, 1)
	_, err = io.ReadFull(near, answer)
	if err == nil && answer[0] == opened {
		if !stop() {
			return nil, ctx.Err()
		}
		return near, nil
	}
	defer near.Close()
	if err != nil {
		return nil, fmt.Errorf("the gateway to the Internet gave no answer: %w", err)
	}
	why, _ := io.ReadAll(io.LimitReader(near, 1024))
	return nil, decodeError(answer[0], string(why))
}

func reach(ctx context.Context, way func() Way, target string) (*net.TCPConn, error) {
	for deadline := time.Now().Add(comesBack); ; {
		to := way()
		conn, err := (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, "tcp", net.JoinHostPort(to.Address, port))
		if err == nil {
			fmt.Fprintf(conn, "%s %s\n", to.Token, target) // If that fails, there is no answer.
			return conn.(*net.TCPConn), nil
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			return nil, fmt.Errorf("the gateway to the Internet does not answer: %w", err)
		}
		time.Sleep(retry)
	}
}
