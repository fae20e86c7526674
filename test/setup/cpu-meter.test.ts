import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { totalSeconds, type Usage } from "../lib/cpu-meter.ts";
import { runSuite } from "../lib/run-suite.ts";

const ended = (ownSeconds: number, reapedSeconds: number, parent?: Usage): Usage => ({
  ownSeconds,
  reapedSeconds,
  parent,
  hasEnded: true,
});

describe("a suite's CPU seconds", () => {
  it("count a child once, whether its parent waited for it, was killed with it, or ended before it", () => {
    const [waited, killed] = [ended(1, 10), ended(1, 0)];
    assert.equal(totalSeconds([waited, ended(9, 0, waited)]), 11);
    assert.equal(totalSeconds([killed, ended(9, 0, killed)]), 10);
    assert.equal(totalSeconds([waited, ended(9, 0)]), 20);
    assert.equal(totalSeconds([waited, { ...ended(9, 0, waited), hasEnded: false }]), 20);
  });

  it("are what a child and a detached daemon say they have used", async () => {
    const burn = `const used = () => (process.cpuUsage().user + process.cpuUsage().system) / 1e6;
      while (used() < 0.5); console.log(used());`;
    const script = '"$0" -e "$1"; (setsid "$0" -e "$1 setInterval(() => {}, 60_000)" 2>&1 &) | head -n 1';
    const command = ["sh", "-c", script, process.execPath, burn] as const;
    const output: string[] = [];
    const { cpuSeconds } = await runSuite(
      { group: "units", name: "busy", command, counts: "command" },
      (text) => output.push(text),
      new AbortController().signal,
    );
    const [child = 0, daemon = 0] = output.join("").split("\n").map(Number);
    // To miss one of them, or to count it twice, would be off by half a second.
    assert.ok(Math.abs(cpuSeconds - child - daemon) < 0.4, `${cpuSeconds} s for ${child} and ${daemon}`);
  });
});
