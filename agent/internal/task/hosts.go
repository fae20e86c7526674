package task

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"dekuper.io/agent/internal/paths"
)

// writeHosts lists the workers as worker-0 and so on in two files: with their addresses in the task's
// /etc/hosts, because there is no DNS, and with their slots in mpirun's hostfile.
func writeHosts(root paths.Root, order Order) error {
	hosts := "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n" + order.Hosts
	var mpi strings.Builder
	prefix := cmp.Or(order.HostPrefix, "worker")
	for _, rank := range present(order.Workers) {
		hosts += fmt.Sprintf("%s %s-%d\n", order.Workers[rank], prefix, rank)
		fmt.Fprintf(&mpi, "%s-%d slots=%d\n", prefix, rank, max(1, order.Slots))
	}
	if err := os.WriteFile(root.Hosts(), []byte(hosts), 0o644); err != nil { // Write it in place, because the file is mounted.
		return err
	}
	return os.WriteFile(root.MPIHosts(), []byte(mpi.String()), 0o644)
}

// present returns the ranks of the workers that take part: a missing one has no address.
func present(workers []string) (ranks []int) {
	for rank, address := range workers {
		if address != "" {
			ranks = append(ranks, rank)
		}
	}
	return ranks
}
