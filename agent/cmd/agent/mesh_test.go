package main

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
)

func TestATaskReachesOtherWorkersByTheirAddresses(t *testing.T) {
	first, second := startPod(t), startWorker(t)
	for rank, p := range []*pod{first, second} {
		other := []*pod{second, first}[rank]
		status, text := p.call("PUT", "/mesh", fields{
			"rank": rank, "workers": 2, "key": strings.Repeat("01", 32), "token": "secret",
			"names": fields{"1": "pod-of-1"}, "near": fields{fmt.Sprint(1 - rank): other.address},
		})
		equal(t, "PUT /mesh "+text, status, 200)
	}
	listener, err := net.Listen("tcp", "127.1.0.2:0") // As a program of the second worker does.
	must(t, err)
	defer listener.Close()
	go func() {
		conn, err := listener.Accept()
		if err == nil {
			fmt.Fprintf(conn, "hello %s\n", conn.RemoteAddr().(*net.TCPAddr).IP)
			io.Copy(io.Discard, conn)
			conn.Close()
		}
	}()
	port := listener.Addr().(*net.TCPAddr).Port
	first.start(1, fmt.Sprintf(`cat dekuper/link/hosts; exec bash -c 'read line </dev/tcp/127.1.0.2/%d; echo $line; : </dev/tcp/127.1.0.2/1'`, port), fields{
		"workers": []string{first.address, second.address},
	})
	log := first.log()
	for _, line := range []string{"127.1.0.2 pod-of-1\n", "127.1.0.1 worker-0\n", first.address + " worker-0.pod\n", second.address + " worker-1.pod\n"} {
		if !strings.Contains(log, line) {
			t.Errorf("/etc/hosts lacks %q", line)
		}
	}
	if !strings.Contains(log, "hello 127.1.0.1\n") || !strings.Contains(log, "Connection refused") {
		t.Errorf("the log is %q", log)
	}
}
