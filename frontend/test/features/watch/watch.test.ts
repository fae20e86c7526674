import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { UsageSample } from "@dekuper/protocol";
import { listingSink } from "../../../../packages/client/src/run/memory/copies.ts";
import { type FileSource, streamFile, streamZip } from "../../../features/files/transfer.ts";
import { describeDeletion, mayBeDeleted } from "../../../features/watch/deletion.ts";
import { collectMetrics, joinMetrics } from "../../../features/watch/figures.ts";
import { updateHistory } from "../../../features/watch/history.ts";
import { LogBuffer } from "../../../features/watch/log-buffer.ts";
import { idleSeconds } from "../../../features/watch/usage.ts";

const bytes = (text: string) => new TextEncoder().encode(text);

describe("the logs of a run's workers", () => {
  it("are merged line by line, each with its worker's name", () => {
    const book = new LogBuffer();
    book.write(0, bytes("epoch"));
    book.write(1, bytes("epoch 1\nepoch 2\n"));
    book.write(0, bytes(" 1\nlast"));
    assert.equal(book.tail(0, 9), "epoch 1\nlast");
    const lines = ["worker-1 | epoch 1", "worker-1 | epoch 2", "worker-0 | epoch 1", "worker-0 | last"];
    assert.deepEqual(
      book.lines().map(({ rank, text }) => `worker-${rank} | ${text}`),
      lines,
    );
  });

  it("show the newest state of a progress bar, without colours, also where its bytes are cut", () => {
    const book = new LogBuffer();
    for (const text of ["\r10 %", "\r\u001b[3", "2m50 %\u001b[0m", "\r100 %\r\n", "dön", "e\n"])
      book.write(0, bytes(text));
    assert.equal(book.tail(0, 9), "100 %\ndöne");
  });

  it("say how much of a very long log is missing", () => {
    const book = new LogBuffer();
    book.gap(0, 3 * 1024 ** 2);
    assert.equal(book.newest(0), "[3.0 MiB of this log are left out here]");
  });

  it("end with lines that say something", () => {
    const book = new LogBuffer();
    book.write(0, bytes("one\n\ntwo\nthree\n\n"));
    assert.equal(book.tail(0, 2), "two\nthree");
  });

  it("count the oldest lines that they drop", () => {
    const book = new LogBuffer(1_000);
    book.write(0, bytes("line\n".repeat(100)));
    assert.ok(book.lines().length < 20);
    assert.equal(book.dropped + book.lines().length, 100);
  });
});

describe("the figures of a running job", () => {
  it("are all that a page reads of a large output, which then is no copy for another provider", async () => {
    const sink = listingSink(() => false);
    const file = { mode: 0o644, mtime: 0, content: `0x${"1".repeat(64)}` } as const;
    await sink.begin(file.content);
    const wanted = { ...file, path: "output/metrics.jsonl" };
    assert.equal(await sink.has({ ...file, path: "output/model.pt" }), true);
    assert.equal(await sink.has(wanted), false);
    const to = await sink.file(wanted);
    await to.write(bytes('{"step": 1, "loss": 0.5}\n'));
    await to.close();
    await sink.commit();
    assert.deepEqual((await collectMetrics(sink.files, new LogBuffer())).get("loss"), [
      { step: 1, value: 0.5 },
    ]);
    assert.deepEqual([sink.listing().length, await sink.copy?.()], [2, undefined]);
  });
});

describe("the history of a run", () => {
  it("says once when a worker was lost, and when the next attempt began", () => {
    const statuses = [
      { attempt: 1, workers: ["running", "running"] },
      { attempt: 1, workers: ["running", "lost"] },
      { attempt: 1, workers: ["waiting", "lost"] },
      { attempt: 2, workers: ["running", "running"] },
    ] as const;
    let history: ReturnType<typeof updateHistory> | undefined;
    for (const [time, { attempt, workers }] of statuses.entries())
      history = updateHistory(history, { attempt, workers: [...workers] }, { time });
    assert.deepEqual(history?.moments, [
      { time: 1, words: "worker-1 was lost. Another one takes its place." },
      { time: 3, words: "Attempt 2 began: all workers start again." },
    ]);
  });

  it("does not guess when an attempt began that this browser did not see", () => {
    assert.deepEqual(updateHistory(undefined, { attempt: 3, workers: ["running"] }, { time: 9 }).moments, []);
  });
});

it("GPUs count as idle after ten minutes of samples that reach up to now", () => {
  const idle = (loads: number[], step = 60, late = 0) => {
    const samples = loads.map((load, at): UsageSample => [step * at, Math.min(step, 60), load, 0, 0]);
    return idleSeconds({ samples }, step * (loads.length - 1) + late);
  };
  const zeros = (count: number) => Array(count).fill(0);
  assert.equal(idle([90, ...zeros(10)]), 600);
  assert.deepEqual(
    [idle([90, ...zeros(9)]), idle([...zeros(20), 90]), idle(zeros(20), 3600), idle(zeros(20), 60, 900)],
    [undefined, undefined, undefined, undefined],
  );
});

describe("the curves of a run", () => {
  it("begin at step 0 after the page has dropped those lines, and have each state of a progress bar", async () => {
    const book = new LogBuffer(1_000);
    for (let step = 0; step < 100; step++)
      book.write(0, bytes(`\u001b[1mstep ${step}\u001b[0m loss ${step}.5\r`.replace(/(?<=9\.5)\r/, "\n")));
    book.write(0, bytes("step 100 loss 0.1"));
    const loss = (await collectMetrics(new Map(), book)).get("loss") ?? [];
    assert.deepEqual([loss.length, loss[0], loss.at(-1)?.step], [100, { step: 0, value: 0.5 }, 99]);
  });

  it("go on from those of the run that it resumes, without the steps that it has made again", () => {
    const curves = (all: Record<string, number[]>, value: number) =>
      new Map(Object.entries(all).map(([name, steps]) => [name, steps.map((step) => ({ step, value }))]));
    const joined = (later: Record<string, number[]>) =>
      [...joinMetrics(curves({ loss: [0, 10, 20], acc: [10, 20] }, 1), curves(later, 2))].map(
        ([name, points]) => `${name} ${points.map(({ step, value }) => `${step}:${value}`).join(" ")}`,
      );
    assert.deepEqual(joined({ loss: [20, 30] }), ["loss 0:1 10:1 20:2 30:2", "acc 10:1"]);
    assert.deepEqual(
      joined({ loss: [0, 10] }),
      ["loss 0:2 10:2"],
      "a training that begins again has only its own",
    );
  });
});

it("the date of deletion is the first provider's, and only an upper bound if a cached status lacks it", () => {
  const [day, result] = [86_400, { statement: { endedAt: 0 } } as never];
  const words = (now: number, ...times: (number | undefined)[]) =>
    describeDeletion(
      times.map((deletesAt) => ({ result, deletesAt })),
      now,
    )?.replace(/ on .*\d(\s[AP]M)?/i, " on DATE");
  assert.equal(words(0, 7 * day, day), "The provider deletes the files on DATE.");
  assert.match(words(6.5 * day, undefined) ?? "", /on DATE, or one day after they are all downloaded\.$/);
  assert.equal(words(day, day), "The provider has deleted the files.");
  assert.equal(describeDeletion([{}, undefined], 0), undefined);
  assert.deepEqual(
    [mayBeDeleted([{ result }], day), mayBeDeleted([{ result, deletesAt: 7 * day }], day)],
    [true, false],
  );
});

it("a download never completes if its check fails after the last byte", async () => {
  const source: FileSource = async (sink) => {
    const to = await sink.file({ path: "output/model", mode: 0o644, mtime: 0, content: "0x" });
    await to.write(bytes("weights"));
    await to.close();
    throw new Error("not signed");
  };
  const reads: Promise<string>[] = [];
  const read = (stream: ReadableStream) =>
    reads[reads.push(new Response(stream).text()) - 1] as Promise<string>;
  await assert.rejects(streamFile(source, "model", read), /not signed/);
  await assert.rejects(streamZip(source, read), /not signed/);
  for (const text of reads) await assert.rejects(text);
});
