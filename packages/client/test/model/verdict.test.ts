import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { MAX_VOLUME_KEYS, type TreeIndex } from "@dekuper/protocol";
import { layoutOf } from "../../src/data/layout.ts";
import type { Incident } from "../../src/model/incidents.ts";
import { incompleteResultError, judgeEnd, resultExitCode } from "../../src/model/verdict.ts";

const statement = { outcome: "Success", exitCode: 0 } as const;
const aFile = (path: string) => ({ path, size: 0, mode: 0o644, mtime: 0, parts: [] });

const empty = { version: 1 as const, parts: [], files: [], links: [], folders: [], skipped: [], unnamed: 0 };

function exitCodeWithout(path: string, reason: string, more: Partial<TreeIndex> = {}): number {
  const { lost } = layoutOf([{ rank: 1, index: { ...empty, skipped: [{ path, reason }], ...more } }]);
  return resultExitCode({ statement, lost });
}

const exitCodeWithLink = (path: string, target: string, more: Partial<TreeIndex> = {}, work?: true): number =>
  exitCodeWithout(path, "link-outside", { podOnly: { links: [{ path, target, work }] }, ...more });

describe("a command that has exited with 0", () => {
  it("is no success if its result lacks files", () => {
    for (const [path, reason] of [
      ["model.pt", "too-large"],
      ["model.pt", "unreadable"],
      ["a?b", "name"],
      ["/results/model.pt", "no-room"],
      ["/root/.cache/nanochat/model.pt", "no-room"],
      ["/root/samples", "too-many-files"],
      ["/results/part-1", "earlier-pod"],
      ["/srv/runs", "search-cut"],
      ["model.pt", "from-a-newer-agent"],
    ] as const)
      assert.equal(exitCodeWithout(path, reason), 1, `${path} ${reason}`);
    assert.equal(exitCodeWithLink("model.pt", "/root/model.pt"), 1);
  });

  it("is a success without temporary files, caches, sockets and copies of its inputs", () => {
    for (const [path, reason] of [
      ["/tmp/scratch", "no-room"],
      ["/tmp/data", "too-many-files"],
      ["/root/.cache/kagglehub", "too-many-files"],
      ["/usr/lib", "left-behind"],
      ["/data/corpus", "other-worker"],
      ["/opt/images", "not-searched"],
      ["ray.sock", "special"],
      ["data", "link-to-input"],
      ["renamed-dataset", "no-room"],
    ] as const)
      assert.equal(exitCodeWithout(path, reason), 0, `${path} ${reason}`);
    assert.equal(exitCodeWithout("model.pt", "name", { files: [aFile("model.pt")] }), 0);
  });

  it("is a success without the symlinks of environments and tools", () => {
    assert.equal(
      exitCodeWithLink("env/bin/python", "/usr/bin/python3", { files: [aFile("env/pyvenv.cfg")] }),
      0,
    );
    assert.equal(exitCodeWithLink("wandb/debug-core.log", "/root/.cache/wandb/logs/core.log"), 0);
    assert.equal(exitCodeWithLink("latest", "/checkpoint/step-5"), 0);
    assert.equal(exitCodeWithLink("data", "/mnt/data", {}, true), 0);
  });

  it("is no success if another worker wrote files to a volume that the first worker's copy lacks", () => {
    const errorFor = (saved: number[] | undefined, written: number[]) => {
      const skipped = [{ path: "/data", reason: "other-worker" }];
      return incompleteResultError(
        layoutOf([
          { rank: 0, index: { ...empty, ...(saved && { volumePaths: { saved } }) } },
          { rank: 1, index: { ...empty, skipped, volumePaths: { unsaved: { "/data": written } } } },
        ]),
      )?.message;
    };
    assert.equal(
      errorFor([1, 2], [2, 3]),
      "The result is incomplete: it lacks worker-1:/data (a volume keeps only what the first worker writes).",
    );
    assert.ok(errorFor([], [1]), "the first worker wrote nothing");
    assert.equal(errorFor([1, 2, 3], [2, 3]), undefined, "the same download");
    assert.equal(errorFor(undefined, [1]), undefined, "the first worker has no list");
    const full = Array.from({ length: MAX_VOLUME_KEYS }, (_, at) => 2 * at);
    assert.equal(errorFor(full, [2, 2 * MAX_VOLUME_KEYS + 1]), undefined, "a key beyond a full list");
    assert.ok(errorFor(full, [3]), "a key within a full list");
  });

  it("is no success if a provider's result is missing", () => {
    assert.equal(
      incompleteResultError({ missing: ["0x01"] })?.message,
      "The result is incomplete: one provider delivered nothing.",
    );
  });

  it("is no success after an incident only if that proves unfinished work", () => {
    const exitCodeAfter = (incident: Incident) => resultExitCode({ statement, incidents: [incident] });
    const once = { rank: 0, count: 1 };
    assert.equal(exitCodeAfter({ ...once, kind: "memory-kill" }), 1);
    assert.equal(exitCodeAfter({ ...once, kind: "not-run", program: "pyhton", isUnhandled: true }), 1);
    assert.equal(exitCodeAfter({ ...once, kind: "left-running", command: "cp", isWriting: true }), 1);
    assert.equal(exitCodeAfter({ ...once, kind: "not-run", program: "git" }), 0);
    assert.equal(exitCodeAfter({ ...once, kind: "left-running", command: "tensorboard" }), 0);
  });
});

it("gaps turn a success into an incomplete run, and leave a failure as it is", () => {
  const lost = [{ path: "model.pt", reason: "too-large" }];
  assert.deepEqual(judgeEnd({ kind: "succeeded", words: "" }, { lost }), {
    kind: "incomplete",
    words: "The result is incomplete: model.pt did not fit into output.maxSize.",
  });
  assert.equal(judgeEnd({ kind: "failed", words: "" }, { lost }).kind, "failed");
  assert.equal(resultExitCode({ statement: { outcome: "NonZeroExit", exitCode: 3 }, lost }), 3);
});
