package stats

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestTheDiskMeterCountsVolumesAndNewFilesOnce(t *testing.T) {
	const mib = 1 << 20
	root := t.TempDir()
	at := func(name string) string { return filepath.Join(root, name) }
	write := func(name string, size int) error {
		return os.WriteFile(at(name), bytes.Repeat([]byte{1}, size*mib), 0o644)
	}
	before := errors.Join(os.Mkdir(at("input"), 0o755), write("input/data", 1), write("of-the-image", 8))
	const fileClockTick = 20 * time.Millisecond
	time.Sleep(fileClockTick)
	meter := NewDiskMeter(root, at("input"))
	time.Sleep(fileClockTick)
	shared := os.Link(at("of-the-image"), filepath.Join(t.TempDir(), "of-another-container"))
	if err := errors.Join(before, shared, write("download", 2), os.Link(at("download"), at("same"))); err != nil {
		t.Fatal(err)
	}
	if use := meter.Measure(); use.Total/mib != 3 || use.Largest/mib != 2 {
		t.Errorf("got %+v", use)
	}
}
