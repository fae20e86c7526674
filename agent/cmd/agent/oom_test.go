package main

import (
	"strings"
	"testing"
)

func TestTheKernelPrefersCommandsToTheAgentWhenMemoryRunsOut(t *testing.T) {
	p := startPod(t)
	p.start(1, `cat /proc/self/oom_score_adj`, nil)
	equal(t, "the command's score", strings.TrimSpace(p.log()), "1000")
}
