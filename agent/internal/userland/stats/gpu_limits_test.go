package stats

import (
	"os"
	"path/filepath"
	"testing"
)

func TestLimitsAreReadWhereSupportedAndNeverBreakTheCheckOrTheStats(t *testing.T) {
	const refuse = `echo 'Field "x" is not a valid field to query.'; exit 2`
	row := func(cells string) string { return "echo 'GPU-a, " + cells + "'" }
	for name, given := range map[string]struct {
		event, throttle, power string
		wanted                 Limits
	}{
		"lowered limit":  {event: row("249.60, 450.00, 450.00, Not Active, Not Active, 99"), wanted: Limits{250, 450, false}},
		"hot under load": {event: row("[N/A], [N/A], 80.00, Not Active, Active, 99"), wanted: Limits{0, 80, true}},
		"idle":           {event: row("80.00, [N/A], 80.00, Not Active, Active, 0"), wanted: Limits{80, 80, false}},
		"MIG":            {event: row("400.00, [N/A], 400.00, Not Active, Active, [N/A]"), wanted: Limits{400, 400, true}},
		"unsupported":    {event: row("[N/A], [N/A], [Not Supported], [N/A], [Unknown Error], 5")},
		"absurd":         {event: row("4294967.29, [N/A], NaN, [N/A], [N/A], 5")},
		"older driver":   {event: refuse, throttle: row("70.00, [N/A], 70.00, Active, Not Active, 0"), wanted: Limits{70, 70, true}},
		"no reasons":     {event: refuse, throttle: refuse, power: row("[N/A], 60.00, 70.00"), wanted: Limits{60, 70, false}},
		"no such fields": {event: refuse, throttle: refuse, power: refuse},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			t.Setenv("PATH", root)
			script := `#!/bin/sh
case "$1" in
-L) printf 'GPU 0: A100 (UUID: GPU-a)\n  MIG 1g.5gb Device 0: (UUID: MIG-a)\n';;
*=name,*) echo 'A100, 99, 1, 2';;
*event_reasons*) ` + given.event + `;;
*throttle_reasons*) ` + given.throttle + `;;
*power*) ` + given.power + `;;
esac`
			if err := os.WriteFile(filepath.Join(root, "nvidia-smi"), []byte(script), 0o755); err != nil {
				t.Fatal(err)
			}
			if devices, err := CheckGPUs(root, 1); err != nil || devices[0].Limits != given.wanted {
				t.Errorf("the check found %+v, %v", devices, err)
			}
			if gpus := readGPUs(); len(gpus) != 1 || gpus[0].LoadPercent != 99 || gpus[0].Limits != given.wanted {
				t.Errorf("the stats have %+v", gpus)
			}
		})
	}
}
