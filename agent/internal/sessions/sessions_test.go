package sessions

import (
	"net"
	"testing"
)

func TestBothKindsOfSessionShareOneLimit(t *testing.T) {
	var set Set
	add := func(name string) error {
		streams, command := net.Pipe()
		t.Cleanup(func() { command.Close() })
		_, err := set.Add(name, streams)
		return err
	}
	if err := add("first"); err != nil {
		t.Fatal(err)
	}
	var leave func()
	for range most - 1 {
		var err error
		if leave, err = set.Reserve(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := set.Reserve(); err == nil || add("second") == nil {
		t.Error("a full worker took another session")
	}
	leave()
	if err := add("second"); err != nil {
		t.Error(err)
	}
}
