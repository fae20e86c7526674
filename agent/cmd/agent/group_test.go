package main

import (
	"strings"
	"testing"
)

func TestAReplicaKnowsAllSeatsByNameAndKeepsItsOwnWorkersAtTheirPodAddresses(t *testing.T) {
	for prefix, own := range map[string]string{"": "worker-0", "w-1234": "w-1234-0"} {
		t.Run(own, func(t *testing.T) {
			p := startPod(t)
			status, text := p.call("PUT", "/mesh", fields{
				"rank": 1, "workers": 3, "key": strings.Repeat("01", 32), "token": "secret", "isGroup": true,
				"names": fields{"0": "trainer", "1": "rollout-0", "2": "rollout-1"},
			})
			equal(t, "PUT /mesh "+text, status, 200)
			p.start(1, `cat dekuper/link/hosts; exec bash -c ': </dev/tcp/127.1.0.3/8000'`, fields{
				"workers": []string{p.address}, "hostPrefix": prefix,
			})
			log := p.log()
			hosts := "127.1.0.1 trainer\n127.1.0.2 rollout-0\n127.1.0.3 rollout-1\n" + p.address + " " + own + "\n"
			if !strings.Contains(log, hosts) || !strings.Contains(log, "No route to host") {
				t.Errorf("the log is %q", log)
			}
		})
	}
}
