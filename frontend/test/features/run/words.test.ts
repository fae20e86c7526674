import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RunStatus } from "@dekuper/protocol";
import { actionFor, adviceFor } from "../../../features/run/advice.ts";
import { providerConnectionsOf } from "../../../features/run/site-links.ts";
import { uniqueLabelsOf } from "../../../features/runs/labels.ts";
import { runHeadline } from "../../../features/watch/run-headline.ts";
import { endOf } from "../../../features/watch/run-view.ts";
import { describeWorkerCounts } from "../../../features/workers/worker-messages.ts";

const running = { state: "running", phase: "running" } as const;
/** How a run stands whose node says so, 100 seconds after the order. */
const wordsOf = (status: object) =>
  runHeadline(
    running,
    { status: status as RunStatus, end: "result" in status ? endOf(status as RunStatus) : undefined },
    100,
  );

describe("words that people read", () => {
  it("says that a run failed as soon as its provider has signed it", () => {
    const words = wordsOf({ result: { statement: { outcome: "NonZeroExit", exitCode: 3 } } });
    assert.deepEqual(
      [words.title, words.text, words.hasFailed, words.isLive],
      ["Failed", "The command failed with exit code 3.", true, false],
    );
  });

  it("says nothing false of a run whose page closed before it could start", () => {
    const left = { state: "left", phase: "ended", local: { isFinished: false } } as Parameters<
      typeof runHeadline
    >[0];
    assert.equal(runHeadline(left, {}, 100).title, "Ended");
    assert.equal(wordsOf({ phase: "over", attempt: 0, left: { reason: "no-key" } }).title, "Not started");
  });

  it("tells the installation from the command", () => {
    const status = { phase: "running", attempt: 1, startedAt: 90 };
    assert.equal(wordsOf({ ...status, isInSetup: true }).title, "Installing packages");
    assert.equal(wordsOf(status).title, "Running for 10s");
  });

  it("offers a button in place of a condition's command", () => {
    assert.equal(actionFor({ type: "provider-status", code: "PEER_UNREACHABLE" }), "stop");
    assert.equal(actionFor({ type: "move", code: "INSUFFICIENT_FUNDS" }), "money");
  });

  it("keeps the rest of a remedy's sentence, and filters the text of another release", () => {
    const advice = (remedy: string, type = "key-delivery") =>
      adviceFor({ type: type as never, code: "TIMED_OUT", remedy });
    assert.equal(
      advice("Check this machine's connection, or end the billing with `dekuper stop 0x1 --now`."),
      "Check this machine's connection.",
    );
    for (const type of ["key-delivery", "newer-duty"])
      assert.equal(advice("Check it. Leave with `dekuper move 0x1`. Or use --resume.", type), "Check it.");
  });

  it("says who stopped a run only if that is known", () => {
    const result = { statement: { outcome: "Stopped", exitCode: 143 } };
    const stopped = (ended?: object) => {
      const { title, text } = wordsOf({ result, ended });
      return [title, text];
    };
    assert.deepEqual(stopped(), ["Stopped", "The run was stopped."]);
    assert.equal(stopped({ reason: "requested", by: "command" })[1], "Stopped.");
    assert.match(stopped({ reason: "idle", by: "follower" }).join(), /^Idle,.*log was silent/);
    const local = { stopReason: { reason: "requested", by: "app" } } as never;
    assert.match(
      runHeadline({ state: "stopped", phase: "stopping", local }, {}, 100).text ?? "",
      /^The run was stopped in the app/,
    );
  });

  it("names a full disk, and shows the states of a newer release", () => {
    const result = { statement: { outcome: "NonZeroExit", exitCode: 137 } };
    assert.equal(wordsOf({ result, ended: { reason: "task-disk-full" } }).title, "Disk full");
    assert.equal(
      wordsOf({ result: { statement: { outcome: "Preempted", exitCode: 0 } } }).text,
      "The run ended with the outcome Preempted, exit code 0.",
    );
    assert.equal(wordsOf({ phase: "unknown", attempt: 1 }).isLive, true);
    assert.equal(describeWorkerCounts(["unknown"]), "1 unknown");
  });

  it("says that a run starts again, and which attempt runs", () => {
    assert.equal(wordsOf({ phase: "starting", attempt: 0 }).title, "Starting");
    assert.equal(wordsOf({ phase: "starting", attempt: 1 }).title, "Starting again");
    const { title, text } = wordsOf({ phase: "running", attempt: 2, startedAt: 40 });
    assert.deepEqual([title, text], ["Running for 1m", "Attempt 2"]);
  });

  it("is not green before a provider has answered, or when it is silent", () => {
    const status = { phase: "running", attempt: 1, startedAt: 0 } as RunStatus;
    assert.equal(runHeadline(running, {}, 1_000).tone, "info");
    assert.equal(runHeadline(running, {}, 1_000).title, "Connecting");
    const { title, text, tone } = runHeadline(running, { status, silentSince: 880 }, 1_000);
    assert.deepEqual([title, text, tone], ["No answer for 2m", "Billing continues.", "warning"]);
  });

  it("tells compared runs of one name apart by their settings, their start, or their id", () => {
    const run = (id: string, command: string, lr = "1", startedAt = 0) =>
      ({
        id,
        name: "gpt",
        startedAt,
        note: {
          command,
          env: [
            ["LR", lr],
            ["KEY", null],
          ],
        },
      }) as never;
    assert.deepEqual(uniqueLabelsOf([run("0xa", "train --depth 4"), run("0xb", "train --depth 8", "2")]), [
      "gpt, LR=1 --depth 4",
      "gpt, LR=2 --depth 8",
    ]);
    const [one, other, later] = uniqueLabelsOf([
      run("0xa", "train"),
      run("0xb", "train"),
      run("0xc", "train", "1", 86_400),
    ]);
    assert.deepEqual([one?.slice(-5), other?.slice(-5), later?.includes("0x")], [", 0xa", ", 0xb", false]);
  });

  it("counts the workers in each state", () => {
    assert.equal(describeWorkerCounts(["running", "lost", "running"]), "2 running, 1 lost");
  });

  it("says how two providers of a run are connected, as both see it", () => {
    const link = { isUp: true, since: 0, sent: 9, received: 9, bytesPerSecond: 0 };
    const sees = (site: number, more: object) =>
      ({ links: [{ ...link, site, ...more }] }) as unknown as RunStatus;
    const first = sees(1, { bytesPerSecond: 3 * 2 ** 20, movedAt: 60 });
    assert.deepEqual(providerConnectionsOf([first, sees(0, { roundTripMs: 51.7, movedAt: 58 })], 100), [
      { ends: [0, 1], isUp: true, text: "3.0 MiB/s, 52 ms round trip", last: "Last exchange 40s ago" },
    ]);
    const [broken] = providerConnectionsOf(
      [first, sees(0, { isUp: false, since: 40, problem: "no route" })],
      100,
    );
    assert.deepEqual([broken?.isUp, broken?.text, broken?.last], [false, "no route", "For 1m"]);
    assert.deepEqual(providerConnectionsOf([undefined, undefined], 100), []);
  });
});
