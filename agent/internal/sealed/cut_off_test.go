package sealed

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

const saveBytes = 2 << 20

func zipOf(t *testing.T, size int) string {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	entry, err := archive.CreateHeader(&zip.FileHeader{Name: "data/0", Method: zip.Store})
	must(t, err)
	_, err = entry.Write(bytes.Repeat([]byte{byte(size % 251)}, size))
	must(t, err)
	must(t, archive.Close())
	return out.String()
}

func safetensorsOf(size int) string {
	header := fmt.Sprintf(`{"__metadata__":{"format":"pt"},"w":{"dtype":"U8","shape":[%d],"data_offsets":[0,%[1]d]}}`, size)
	return string(binary.LittleEndian.AppendUint64(nil, uint64(len(header)))) + header + strings.Repeat("w", size)
}

// endedAs gives a wish for the time after a command whose end came this long after a file's last write.
func (b *box) endedAs(how, name string, later time.Duration) Wish {
	info, err := os.Stat(b.path(name))
	must(b.t, err)
	end := info.ModTime().Add(later)
	cut := map[string]Cut{"failed": {FailedAt: end}, "peer": {TermAt: end, IsForPeer: true}, "stopped": {TermAt: end}}[how]
	return Wish{
		MaxBytes: 1 << 30, Ended: how != "running", HasSucceeded: how == "succeeded",
		Writing: func() (map[FileID]bool, Cut) { return nil, cut },
	}
}

// Nobody has seen the file open, and the launcher ends 30 seconds after its worker.
func TestASaveThatADeadWorkerHasCutOffKeepsItsWholeCopy(t *testing.T) {
	archive, tensors, plain := zipOf(t, saveBytes), safetensorsOf(saveBytes), strings.Repeat("1", saveBytes)
	const afterFailures, unlessSucceeded = "running failed peer", "running failed peer stopped"
	for about, test := range map[string]struct {
		name, first, second string
		isCheckpoint        bool
		keepsFirst          string
	}{
		"emptied":                      {"__2_0.distcp", archive, "", true, afterFailures},
		"a shard between two tensors":  {"__2_0.distcp", archive + archive, archive, true, afterFailures},
		"a shorter checkpoint":         {"state", plain, plain[:1000], true, afterFailures},
		"a shorter output":             {"state", plain, plain[:1000], false, ""},
		"half of an archive":           {"model.pth.tar", archive, archive[:saveBytes/2], false, unlessSucceeded},
		"nearly all of an archive":     {"model.pt", archive, zipOf(t, saveBytes+1)[:saveBytes], true, unlessSucceeded},
		"a smaller archive":            {"model.pt", archive, zipOf(t, 1000), true, ""},
		"half of a safetensors header": {"model.safetensors", tensors, tensors[:20], false, unlessSucceeded},
		"nearly all safetensors":       {"model.safetensors", tensors, tensors[:len(tensors)-1], false, unlessSucceeded},
		"smaller safetensors":          {"model.safetensors", tensors, safetensorsOf(1000), true, ""},
	} {
		for _, how := range []string{"running", "failed", "peer", "stopped", "succeeded"} {
			b := newBox(t)
			b.write(test.name, test.first)
			folder := NewFolder(b.dir, test.isCheckpoint)
			first := b.snapshot(folder, 1<<30)
			b.rewrite(test.name, test.second)
			wish := b.endedAs(how, test.name, 30*time.Second)
			wish.Have = first.tree
			var out bytes.Buffer
			_, err := folder.Snapshot(t.Context(), b.key, &out, wish)
			must(t, err)
			wanted := test.second
			if strings.Contains(test.keepsFirst, how) {
				wanted = test.first
			}
			if file := b.index(b.receive(&out, first.tree...).root).Files[0]; file.Size != int64(len(wanted)) {
				t.Errorf("%s, %s: got %d bytes, wanted %d", about, how, file.Size, len(wanted))
			}
		}
	}
}

func TestANewSaveThatADeadWorkerHasCutOffIsNoPartOfTheCheckpoint(t *testing.T) {
	b := newBox(t)
	b.write("step-1.pt", zipOf(t, 1000))
	b.rewrite("step-2.pt", zipOf(t, 1000)[:500])
	folder := NewFolder(b.dir, true)
	_, err := folder.Freeze(b.endedAs("failed", "step-2.pt", 30*time.Second))
	must(t, err)
	got, _ := b.snapshotWith(folder, Wish{IsFrozen: true})
	if index := b.index(got.root); len(index.Files) != 1 || reasons(index)["step-2.pt"] != unfinished {
		t.Errorf("got %+v", index)
	}
}

func TestACheckpointThatHasShrunkCountsAMinuteAfterItWasWritten(t *testing.T) {
	b := newBox(t)
	b.write("state", strings.Repeat("1", saveBytes))
	folder, now := NewFolder(b.dir, true), time.Now()
	folder.now = func() time.Time { return now }
	b.snapshot(folder, 1<<30)
	for at, look := range []struct {
		content    string
		isRepaired bool
	}{{"", true}, {"shorter", true}, {"shorter still", false}} {
		b.rewrite("state", look.content)
		moment, err := folder.Freeze(Wish{})
		if must(t, err); moment.IsRepaired != look.isRepaired {
			t.Errorf("look %d: got %+v", at, moment)
		}
		folder.Thaw()
		now = now.Add(longestDoubt)
	}
}
