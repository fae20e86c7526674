package unconfined

import (
	"maps"
	"os"
	"strings"
	"testing"
)

var pod = Pod{
	Root: "/tmp/pod", Folders: []string{"/input", "/output", "/tmp", "/mnt/data"},
	Hosts: "127.0.0.1 localhost\n127.200.0.5 worker-1\n127.200.0.6 worker-10\n", MasterPort: "2345", ProxyURL: "http://a:b@127.200.0.5:1",
}

func TestOnlyPathsInThePodsFoldersAreRelocated(t *testing.T) {
	// In each case, § marks where the pod's root folder should be inserted.
	for _, marked := range []string{
		`§/input/train.py`, `--out=§/output`, `echo 42 >§/output/a; cp "§/input/a b" '§/mnt/data'`, `PATH="$PATH:§/tmp/a:§/tmp/b"`,
		`open("§/output/a")`, `${OUT:-§/output}`, `cd §/tmp&&ls §/input §/output`,
		`/outputs /output.txt /output-1 /mnt /usr/tmp ./output a/output ~/tmp $HOME/tmp "$HOME"/tmp ${A}/input $(pwd)/output`,
		`https://example.org/input s3://output/a s/input/output/`, `/tmp/pod/output`,
	} {
		got, _ := pod.Relocate([]string{strings.ReplaceAll(marked, "§", "")}, nil)
		if want := strings.ReplaceAll(marked, "§", pod.Root); got[0] != want {
			t.Errorf("got %s, want %s", got[0], want)
		}
	}
}

func TestVariablesGetThePodsAddressesAndKeepTheUsersText(t *testing.T) {
	_, got := pod.Relocate(nil, map[string]string{
		"PET_MASTER_ADDR": "worker-1", "NODE_IPS": "worker-1,worker-10", "MASTER_PORT": "29500", "https_proxy": "http://127.0.0.1:29398",
		"DEKUPER_SETUP": "mkdir /tmp/venv", "OUT": "/output/a", "NOTE": "worker-1 saves to /output",
	})
	want := map[string]string{
		"PET_MASTER_ADDR": "127.200.0.5", "NODE_IPS": "127.200.0.5,127.200.0.6", "MASTER_PORT": "2345", "https_proxy": pod.ProxyURL,
		"DEKUPER_SETUP": "mkdir /tmp/pod/tmp/venv", "OUT": "/tmp/pod/output/a", "NOTE": "worker-1 saves to /output",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAnImageCannotMakeItsContainerUnconfined(t *testing.T) {
	for _, c := range []struct {
		pid                    int
		executable, root, want string
	}{
		{7, "/pod/dekuper/bin/agent", "/pod", "/pod"},
		{1, "/pod/dekuper/bin/agent", "/pod", ""},
		{7, "/dekuper/bin/agent", "/output", ""},
		{7, "/dekuper/bin/agent", "/", ""},
	} {
		t.Setenv(RootVariable, c.root)
		IgnoreInContainer(c.pid, c.executable)
		if got := os.Getenv(RootVariable); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
