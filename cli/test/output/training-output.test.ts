import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { describe, it } from "node:test";
import { drawChart, sideBySide } from "../../src/output/chart.ts";
import { createMergedLog, MergedLog } from "../../src/output/merged-log.ts";
import { type Streams, Terminal } from "../../src/output/terminal.ts";

describe("the merged log of several workers", () => {
  const bytes = (text: string) => new TextEncoder().encode(text);

  it("names the worker on each line, and waits for a line's end", () => {
    const lines: string[] = [];
    const log = new MergedLog(3, (line) => lines.push(line));
    log.write(2, bytes("step 1\nst"));
    log.write(0, bytes("begun\r\n"));
    log.write(2, bytes("ep 2\n"));
    log.write(1, bytes("no end"));
    log.end();
    assert.deepEqual(lines, [
      "worker-2 | step 1",
      "worker-0 | begun",
      "worker-2 | step 2",
      "worker-1 | no end",
    ]);
  });

  it("shows the newest state of a progress bar every few seconds, and its last one", () => {
    const lines: string[] = [];
    let now = 0;
    const log = new MergedLog(3, (line) => lines.push(line), { now: () => now });
    for (let percent = 0; percent <= 100; percent += 10) {
      log.write(1, bytes(`\r${percent}%`));
      now += 1_000;
    }
    log.write(1, bytes("\n"));
    assert.deepEqual(lines, ["worker-1 | 40%", "worker-1 | 90%", "worker-1 | 100%"]);
  });
});

describe("the merged log on a terminal", () => {
  it("shows all progress bars live below the finished lines", (t) => {
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const stdout = Object.assign(new PassThrough(), { isTTY: true, columns: 30, rows: 24 });
    const out = new Terminal({ stdout, stderr: stdout, stdin: stdout } as unknown as Streams, false);
    const log = createMergedLog(out, 2);
    const screen: string[] = [];
    const painted = () => {
      t.mock.timers.tick(150);
      const written = String(stdout.read(stdout.readableLength) ?? "").replaceAll("\u001b", "^");
      for (const part of written.split(/(\^\[\d+A\^\[J)/)) {
        const [, up] = /^\^\[(\d+)A/.exec(part) ?? [];
        if (up === undefined) screen.push(...part.split("\n").slice(0, -1));
        else screen.splice(-Number(up));
      }
      return screen;
    };
    log.write(1, Buffer.from("begun\n\r10%|█"));
    log.write(0, Buffer.from("\r 5%|"));
    log.write(1, Buffer.from("\r20%|██ and much more than there is room for"));
    assert.deepEqual(painted(), ["worker-1 | begun", "worker-0 |  5%|", "worker-1 | 20%|██ and much mo"]);
    log.write(0, Buffer.from("\r 6%|\nsaved\n"));
    log.end();
    assert.deepEqual(painted(), [
      "worker-1 | begun",
      "worker-0 |  6%|",
      "worker-0 | saved",
      "worker-1 | 20%|██ and much more than there is room for",
    ]);
  });
});

describe("a chart", () => {
  it("draws a curve between its highest and lowest value", () => {
    const points = [4, 3, 2, 1, 0.5].map((value, index) => ({ step: index * 10, value }));
    assert.deepEqual(drawChart(points, { title: "loss", width: 14, height: 4 }), [
      "loss 0.5",
      "  4 |*",
      "    |  *",
      "    |    *",
      "0.5 |      * *",
      "     0      40",
    ]);
  });

  it("draws one value, and stands beside another chart", () => {
    const block = drawChart([{ step: 5, value: 7 }], { title: "x", width: 8, height: 2 });
    assert.deepEqual(sideBySide([block, ["y"]], { width: 8, gap: 2 }), [
      "x 7       y",
      "7 |",
      "7 |*",
      "   5",
    ]);
  });
});
