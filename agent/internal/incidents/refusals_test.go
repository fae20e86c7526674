package incidents

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"
)

func TestRefusalsAreCountedWithTheLatestLastAndWithoutSurvivedOnes(t *testing.T) {
	var refusals Refusals
	now := time.Now()
	refusals.Add("telemetry.example", 443, "unlisted", now.Add(-time.Hour))
	for _, host := range []string{"a.example", "b.example", "a.example"} {
		refusals.Add(host, 80, "private", now)
	}
	const wanted = `[{"kind":"host-refused","count":1,"reason":"private","host":"b.example","port":80},` +
		`{"kind":"host-refused","count":2,"reason":"private","host":"a.example","port":80}]`
	if got, err := json.Marshal(refusals.Take(now)); err != nil || string(got) != wanted {
		t.Errorf("got %s, %v", got, err)
	}
	if got := refusals.Take(now); got != nil {
		t.Errorf("the next attempt has %v", got)
	}
}

func TestManyRefusalsLeaveOnlyTheLatest(t *testing.T) {
	var refusals Refusals
	now := time.Now()
	for i := range 100 {
		refusals.Add(fmt.Sprintf("%d.example", i), 443, "unlisted", now)
	}
	if got := refusals.Take(now); len(got) != maxRefusals || got[maxRefusals-1].Host != "99.example" {
		t.Errorf("got %v", got)
	}
}
