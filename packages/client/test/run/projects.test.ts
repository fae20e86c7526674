import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { renameSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { derivedNameOf, originOf } from "../../src/node/origin.ts";
import { answersToNameIn, isOtherProject, isOutsideScope, preferProject } from "../../src/run/projects.ts";
import type { Origin } from "../../src/run/record.ts";

function repository(remote?: string): string {
  const folder = scratchFolder({ "speech/train.py": "", "speech/data/x": "", "vision/train.py": "" });
  execFileSync("git", ["init", "-q", folder]);
  if (remote !== undefined) execFileSync("git", ["-C", folder, "remote", "add", "origin", remote]);
  return folder;
}
const at = (...folder: string[]) => ({
  ...originOf(join(...folder, "train.task.yaml")),
  derivedName: "train",
});

test("clones of a repository are one project, however they were cloned or moved", () => {
  const [one, other] = [repository("git@example.org:lab/asr.git"), repository("https://example.org/lab/asr")];
  assert.equal(isOtherProject(at(one), at(other)), false);
  assert.equal(isOtherProject(at(one), at(repository("https://example.org/lab/tts"))), true);
  const local = repository();
  const before = at(local);
  assert.equal(isOtherProject(before, at(repository(local))), false);
  assert.equal(isOtherProject(before, at(repository())), true);
  const moved = join(scratchFolder(), "moved");
  renameSync(local, moved);
  if (before.repository?.length === 2) assert.equal(isOtherProject(before, at(moved)), false);
});

test("folders side by side in a repository are projects of their own, and nested ones are not", () => {
  const root = repository();
  assert.equal(isOtherProject(at(root, "speech"), at(root, "vision")), true);
  assert.equal(isOtherProject(at(root, "speech"), at(root, "speech/data")), false);
  assert.equal(isOtherProject(at(root), at(root, "vision")), false);
});

test("a run of another machine or of release 0.5.0 stays a namesake, as does any run of a chosen name", () => {
  const [own, theirs] = [at(repository()), at(repository())];
  const { repository: _, derivedName: __, ...released } = theirs;
  const task = { name: "train", origin: own };
  assert.equal(isOutsideScope({ record: { name: "train", origin: theirs } }, task), true);
  assert.equal(isOutsideScope({ record: { name: "train", origin: released } }, task), false);
  assert.equal(isOutsideScope({}, task), false);
  assert.equal(isOutsideScope({ record: { name: "x", origin: theirs } }, { name: "x", origin: own }), false);
  const trial = { name: "train-2", origin: own, trial: { sweep: "train" } };
  assert.equal(isOutsideScope({ record: { name: "train-2", origin: theirs } }, trial), true);
});

test("a name hides another project's run only if it was derived there, and this project has one", () => {
  const here = at(repository());
  const run = (origin: typeof here, derivedName = "train") => ({
    record: { name: "train", origin: { ...origin, derivedName } },
  });
  const [own, derived, chosen] = [run(here), run(at(repository())), run(at(repository()), "main")];
  assert.deepEqual(preferProject([derived, chosen, own], here), [chosen, own]);
  assert.deepEqual(preferProject([derived], here), [derived]);
});

test("a derived name holds in its project, where it was typed, and for the steps of one repository", () => {
  const root = repository();
  const from = (startedIn: string, folder: string, derivedName = "train") => ({
    ...at(folder),
    startedIn,
    derivedName,
  });
  const [speech, vision, other] = [join(root, "speech"), join(root, "vision"), repository()];
  const answers = (origin: Origin, here: Origin) => answersToNameIn({ name: "train", origin }, here);
  assert.equal(answers(from(speech, speech), from(root, root, "eval")), true);
  assert.equal(answers(from(speech, speech), from(vision, vision, "eval")), false);
  assert.equal(answers(from(root, speech), from(root, vision, "eval")), true);
  assert.equal(answers(from(root, speech), from(root, vision)), false);
  assert.equal(answers(from(other, speech), from(other, other, "eval")), true);
  assert.equal(answers(from("/", speech), from("/", other, "eval")), false);
  assert.equal(answers(from(speech, speech, "main"), from(other, other)), true);
});

test("the name that tune or repeat gives a task is derived", () => {
  const [folder, file] = [scratchFolder(), { name: "tickets", resources: { duration: "1h" } }];
  assert.equal(derivedNameOf(join(folder, "tickets.csv.task.yaml"), file), "tickets");
  assert.equal(derivedNameOf(join(folder, "task.yaml"), file), undefined);
  const repeating = { ...file, restorations: new Map() };
  assert.equal(derivedNameOf(join(folder, "task.yaml"), repeating), "tickets");
});

test("a name is derived unless a task file gives one other than its script's", () => {
  const folder = scratchFolder({
    "named.yaml": "name: named\ncommand: x",
    "Sweep 2.yaml": "command: x",
    "train.task.yaml": "name: train\ncommand: x",
  });
  assert.deepEqual(
    ["named.yaml", "Sweep 2.yaml", "train.task.yaml"].map((name) =>
      derivedNameOf(join(folder, name), undefined),
    ),
    [undefined, "sweep-2", "train"],
  );
});
