package container

import "testing"

func TestAccelerateIsToldOfTheCPUOnlyAmongSeveralProcesses(t *testing.T) {
	const name = "ACCELERATE_USE_CPU"
	for _, test := range []struct {
		env  map[string]string
		want string
	}{
		{nil, ""},
		{map[string]string{"NNODES": "1", "PET_NPROC_PER_NODE": "1"}, ""},
		{map[string]string{"NNODES": "2", "PET_NPROC_PER_NODE": "1"}, "true"},
		{map[string]string{"NNODES": "1", "PET_NPROC_PER_NODE": "2"}, "true"},
		{map[string]string{"NNODES": "2", "PET_NPROC_PER_NODE": "1", name: "false"}, "false"},
	} {
		if got := withProcessesJoinedOnCPU(test.env, t.TempDir())[name]; got != test.want {
			t.Errorf("With %v, it is %q instead of %q.", test.env, got, test.want)
		}
	}
}
