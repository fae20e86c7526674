package sealed

import "testing"

// newHeirPod returns a pod that has inherited what the script left in an earlier one.
func newHeirPod(t *testing.T, setup, script string) *scriptPod {
	p := newScriptPod(t, "mkdir data; echo raw >data/raw; echo old >data/table", setup)
	p.run(script, "work")
	p.inherited = p.save().output
	p.replace(podRoots{})
	return p
}

const earlierRun = `rm data/raw; echo new >data/table; ln data/table twin; ln -s data/table link; mkdir empty $POD/output/model
	echo one | tee $POD/output/model/weights $POD/output/model/extra >$POD/output/log`

const hasEarlierFiles = `[ ! -e data/raw ]; [ -d empty ]; [ "$(cat link twin $POD/output/model/* $POD/output/log | xargs)" = "new new one one one" ]`

func TestInheritedFilesAreInPlaceButInNoSnapshot(t *testing.T) {
	p := newHeirPod(t, "", earlierRun)
	p.run(hasEarlierFiles, "work")
	if saved := p.save(); len(saved.output) > 0 {
		t.Fatalf("the snapshot has %s", encode(p.node.index(saved.output[0])))
	}
}

func TestChangesToInheritedFilesSurviveARollbackAndANewPod(t *testing.T) {
	p := newHeirPod(t, "", earlierRun)
	p.run("rm link $POD/output/model/extra; echo two >>$POD/output/log", "work")
	saved := p.save()
	const check = `[ ! -e link ]; [ ! -e data/raw ]; [ "$(cat data/table $POD/output/model/* $POD/output/log | xargs)" = "new one one two" ]`
	p.run("rm -r data; echo lost | tee $POD/output/model/weights >$POD/output/model/extra", "work")
	p.rollBack(saved)
	p.run(check, "work")
	p.replace(p.save())
	p.run(check, "work")
	p.replace(p.save())
	p.run(check, "work")
	p.rollBack(podRoots{})
	p.run(hasEarlierFiles, "work")
}

func TestSetupRebuildsItsOwnFilesButNotThoseThatTheEarlierCommandChanged(t *testing.T) {
	p := newHeirPod(t, "mkdir built; echo first | tee built/lib >built/state", "echo trained >built/state")
	p.setup = "mkdir built; echo second | tee built/lib >built/state"
	p.replace(podRoots{})
	p.run(`[ "$(cat built/* | xargs)" = "second trained" ]`, "work")
}
