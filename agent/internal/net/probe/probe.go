// Package probe runs tests in the test pods of `dekuper node doctor`, which evaluates the results.
package probe

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

const patience = 3 * time.Second

// Run runs all tests at the same time. It prints a line for each finding of a successful test, and at the end
// `done` with the time in Unix seconds. The tests are:
//
//	tcp=HOST:PORT    connects
//	dns=NAME@SERVER  looks a name up
//	env=NAME         reads a variable
//	text=PATH        reads a file
//	copy=FROM:TO     copies a file
//	listen=PORT      accepts connections, also after all others are done
func Run(tries []string) error {
	var listening chan error
	var others sync.WaitGroup
	for _, try := range tries {
		what, about, _ := strings.Cut(try, "=")
		if what == "listen" {
			listener, err := net.Listen("tcp", ":"+about)
			if err != nil {
				return err
			}
			listening = make(chan error)
			go func() { listening <- accept(listener) }()
			continue
		}
		others.Go(func() {
			for line := range strings.Lines(find(what, about)) {
				fmt.Println(try, strings.TrimSpace(line))
			}
		})
	}
	others.Wait()
	fmt.Println("done", time.Now().Unix())
	if listening == nil {
		return nil
	}
	return <-listening
}

func find(what, about string) string {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	switch what {
	case "tcp":
		if conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", about); err == nil {
			conn.Close()
			return "reached"
		}
	case "dns":
		name, server, _ := strings.Cut(about, "@")
		resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort(server, "53"))
		}}
		addresses, _ := resolver.LookupHost(ctx, name)
		return strings.Join(addresses, "\n")
	case "env":
		return os.Getenv(about)
	case "text":
		text, _ := os.ReadFile(about)
		return string(text)
	case "copy":
		from, to, _ := strings.Cut(about, ":")
		if text, err := os.ReadFile(from); err == nil && os.WriteFile(to, text, 0o644) == nil {
			return "copied"
		}
	}
	return ""
}

// accept closes each connection at once.
func accept(listener net.Listener) error {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		conn.Close()
	}
}
