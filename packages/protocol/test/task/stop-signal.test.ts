import assert from "node:assert/strict";
import { it } from "node:test";
import { formatStopSignal, parseStopSignal } from "../../src/task/stop-signal.ts";

it("a signal may be written as a name or a number, with a time in seconds or with a unit", () => {
  for (const [text, signal] of [
    ["int", { name: "SIGINT" }],
    ["SIGUSR1@5m", { name: "SIGUSR1", leadSeconds: 300 }],
    ["B:12@90", { name: "SIGUSR2", leadSeconds: 90, isForBatchShell: true }],
    ["TERM@0", { name: "SIGTERM" }],
  ] as const) {
    assert.deepEqual(parseStopSignal(text), signal);
    assert.deepEqual(parseStopSignal(formatStopSignal(signal)), signal);
  }
});

it("a signal that cannot be handled, or a wrong time, is refused with the choices", () => {
  for (const text of ["", "KILL", "STOP", "9", "USR1 5m"])
    assert.throws(() => parseStopSignal(text), /one of HUP, INT/);
  for (const text of ["USR1@", "USR1@soon", "USR1@-5", "USR1@2d"])
    assert.throws(() => parseStopSignal(text), /a time of at most 18h/);
});
