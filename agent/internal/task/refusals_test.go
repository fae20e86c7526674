package task

import (
	"io"
	"testing"
)

func TestRefusedHostsAreReportedOnlyAfterAFailureAndWithoutSecrets(t *testing.T) {
	a := &Attempts{mask: NewMask(io.Discard)}
	a.mask.Add("hunter2-hunter2")
	a.RecordRefusal("hunter2-hunter2.example", 443, "unlisted")
	if got := a.refusedHosts(0); got != nil {
		t.Errorf("a success has %v", got)
	}
	if got := a.refusedHosts(1); len(got) != 1 || got[0].Host != "***.example" {
		t.Errorf("a failure has %v", got)
	}
}
