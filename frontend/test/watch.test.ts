import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { figuresIn, figuresSink } from "../features/watch/figures.ts";
import { withStatus } from "../features/watch/history.ts";
import { LogBook, lastLines } from "../features/watch/log-book.ts";

const bytes = (text: string) => new TextEncoder().encode(text);

describe("the logs of a run's workers", () => {
  it("are merged line by line, each with its worker's name", () => {
    const book = new LogBook();
    book.write(0, bytes("epoch"));
    book.write(1, bytes("epoch 1\nepoch 2\n"));
    book.write(0, bytes(" 1\nlast"));
    assert.equal(book.logs().byRank.get(0), "epoch 1\nlast");
    book.end();
    const lines = ["worker-1 | epoch 1", "worker-1 | epoch 2", "worker-0 | epoch 1", "worker-0 | last"];
    assert.equal(book.logs().merged, `${lines.join("\n")}\n`);
  });

  it("show the newest state of a progress bar, without colours, also where its bytes are cut", () => {
    const book = new LogBook();
    for (const text of ["\r10 %", "\r\u001b[3", "2m50 %\u001b[0m", "\r100 %\r\n", "dön", "e\n"])
      book.write(0, bytes(text));
    assert.equal(book.logs().byRank.get(0), "100 %\ndöne\n");
  });

  it("say how much of a very long log is missing", () => {
    const book = new LogBook();
    book.gap(0, 3 * 1024 ** 2);
    assert.equal(book.logs().byRank.get(0), "[3.0 MiB of this log are left out here]\n");
  });

  it("end with lines that say something", () => {
    assert.equal(lastLines("one\n\ntwo\nthree\n\n", 2), "two\nthree");
  });
});

describe("the figures of a running job", () => {
  it("are all that a page reads of its output", async () => {
    const sink = figuresSink();
    const file = { mode: 0o644, mtime: 0, content: `0x${"1".repeat(64)}` } as const;
    const wanted = { ...file, path: "output/metrics.jsonl" };
    assert.equal(await sink.has({ ...file, path: "output/model.pt" }), true);
    assert.equal(await sink.has(wanted), false);
    const to = await sink.file(wanted);
    await to.write(bytes('{"step": 1, "loss": 0.5}\n'));
    await to.close();
    await sink.commit();
    assert.deepEqual(figuresIn(sink.files).get("loss"), [{ step: 1, value: 0.5 }]);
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
    let history: ReturnType<typeof withStatus> | undefined;
    for (const [time, { attempt, workers }] of statuses.entries())
      history = withStatus(history, { attempt, workers: [...workers] }, time);
    assert.deepEqual(history?.moments, [
      { time: 1, words: "worker-1 was lost. Another one takes its place." },
      { time: 3, words: "Attempt 2 began: all workers go on from the last checkpoint." },
    ]);
  });

  it("does not guess when an attempt began that this browser did not see", () => {
    assert.deepEqual(withStatus(undefined, { attempt: 3, workers: ["running"] }, 9).moments, []);
  });
});
