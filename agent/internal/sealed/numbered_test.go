package sealed

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"
)

func (b *box) writeAll(names string) {
	for name := range strings.FieldsSeq(names) {
		if strings.HasSuffix(name, "/") {
			b.folder(name)
		} else {
			b.write(name, name)
		}
	}
}

func (b *box) snapshotWith(folder *Folder, wish Wish) (sent, Report) {
	b.t.Helper()
	var out bytes.Buffer
	wish.MaxBytes = 1 << 30
	report, err := folder.Snapshot(b.t.Context(), b.key, &out, wish)
	must(b.t, err)
	return b.receive(&out), report
}

const twoWhole = "step_1/model.pt step_1/optim.pt step_2/model.pt step_2/optim.pt "

func TestTheNewestNumberedFolderIsHeldBackWithItsReason(t *testing.T) {
	for files, want := range map[string]string{
		twoWhole:                     "",
		twoWhole + "step_3/":         "step_3: it is empty",
		twoWhole + "step_3/model.pt": "step_3: it lacks optim.pt",
		twoWhole + "step_10/model.pt step_10/optim.pt":                                 "",
		twoWhole + "step_2/best step_3/model.pt step_3/optim.pt":                       "",
		twoWhole + "step_2/train.log step_1/train.log step_3/model.pt step_3/optim.pt": "",
		"run/checkpoint-5/model.safetensors run/checkpoint-5/training_args.bin":        "run/checkpoint-5: it lacks trainer_state.json",
		"iter_0001/__0_0.distcp iter_0001/__1_0.distcp":                                "iter_0001: it lacks .metadata",
		"iter_0001/__0_0.distcp iter_0001/.metadata":                                   "",
		"layer1/a.pt layer1/b.pt layer2/a.pt":                                          "",
	} {
		b := newBox(t)
		b.writeAll(files)
		got, report := b.snapshotWith(NewFolder(b.dir, true), Wish{Ended: true})
		var named []string
		for _, folder := range report.HeldBack {
			named = append(named, folder.Path+": "+folder.Why)
			if got.root != nothing && slices.ContainsFunc(b.index(got.root).Files, func(file *treeFile) bool { return folder.has(file.location()) }) {
				t.Errorf("%s is in the checkpoint", folder.Path)
			}
		}
		if strings.Join(named, "; ") != want {
			t.Errorf("%s: got %q, wanted %q", files, named, want)
		}
	}
}

func TestNothingIsHeldBackAfterASuccessOrInAVolume(t *testing.T) {
	b := newBox(t)
	b.writeAll(twoWhole + "step_3/model.pt")
	for folder, wish := range map[*Folder]Wish{NewFolder(b.dir, true): {Ended: true, HasSucceeded: true}, NewVolume(b.dir): {Ended: true}} {
		if got, report := b.snapshotWith(folder, wish); len(report.HeldBack) > 0 || len(b.index(got.root).Files) != 5 {
			t.Errorf("got %+v", report)
		}
	}
}

func TestAnUnfinishedFolderOfTheOutputIsDeliveredButNotRestored(t *testing.T) {
	b := newBox(t)
	b.writeAll(twoWhole + "step_3/model.pt epoch_1/a.png epoch_1/b.svg epoch_2/a.png")
	got, _ := b.snapshotWith(NewFolder(b.dir, false), Wish{Ended: true})
	if files := b.index(got.root).Files; len(files) != 8 {
		t.Errorf("the result has %d files", len(files))
	}
	_, report, err := NewFolder(b.to, false).RestoreShare(t.Context(), b.key, b.store, []string{got.root}, Share{})
	must(t, err)
	must(t, os.RemoveAll(b.path("step_3")))
	if sameFolders(t, b.dir, b.to); len(report.HeldBack) != 1 || report.HeldBack[0].Path != "step_3" {
		t.Errorf("got %+v", report)
	}
}

func TestARestartInTheSamePodFindsNoUnfinishedFolder(t *testing.T) {
	b := newBox(t)
	b.writeAll(twoWhole + "step_3/model.pt")
	_, err := NewFolder(b.dir, true).RemoveUnfinished(Wish{Ended: true})
	must(t, err)
	if left, _ := os.ReadDir(b.dir); len(left) != 2 || left[1].Name() != "step_2" {
		t.Errorf("got %v", left)
	}
}
