// Command podnet is started in a new network namespace. It configures the namespace, prints a line when
// ready, and keeps the namespace alive until stdin is closed.
//
//	podnet bridge                          the switch between the pods of one lease
//	podnet pod BRIDGE_PID ADDRESS/BITS     a pod's interface, attached to that switch
//
// Routing traffic into or out of these namespaces would require root, so the traffic goes through two Unix
// sockets in the working folder instead.
package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
)

func main() {
	if err := setUp(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "podnet:", err)
		os.Exit(1)
	}
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func setUp(args []string) error {
	if len(args) == 1 && args[0] == "bridge" {
		return createBridge()
	}
	if len(args) != 3 || args[0] != "pod" {
		return errors.New("usage: podnet bridge | pod BRIDGE_PID ADDRESS/BITS")
	}
	bridgePID, err := strconv.Atoi(args[1])
	if err != nil {
		return err
	}
	return errors.Join(
		attachToBridge(bridgePID, args[2]),
		forward("unix", "agent.sock", "tcp", "127.0.0.1:29399"),
		// The gateway's address is a loopback address outside the pods' subnet, so connections to the gateway
		// stay in this namespace and reach this listener.
		forward("tcp", ":29397", "unix", "gateway.sock"),
	)
}

// forward listens on address, and relays each connection to target in the background.
func forward(network, address, targetNetwork, target string) error {
	listener, err := net.Listen(network, address)
	if err != nil {
		return err
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go relay(client, targetNetwork, target)
		}
	}()
	return nil
}

func relay(client net.Conn, network, target string) {
	defer client.Close()
	server, err := net.Dial(network, target)
	if err != nil {
		return
	}
	defer server.Close()
	ended := make(chan error, 2)
	pump := func(to, from net.Conn) {
		_, err := io.Copy(to, from)
		_ = to.(interface{ CloseWrite() error }).CloseWrite()
		ended <- err
	}
	go pump(server, client)
	go pump(client, server)
	if <-ended == nil {
		<-ended
	}
}
