package userland

import "os"

// yieldToAgent makes the kernel prefer this process and its children when the container runs out of memory. If it killed the
// agent, which is the container's first process, all others would end too.
func yieldToAgent() {
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // Without /proc, the largest process is still killed first.
}
