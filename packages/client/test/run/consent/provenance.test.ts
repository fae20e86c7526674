import { deepEqual, equal, match, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { newRecord } from "@dekuper/client";
import { type Hex, toHex } from "viem";
import { consentToFiles } from "../../../src/run/consent/consent.ts";
import { traceStartingFiles, traceVolumes } from "../../../src/run/consent/provenance.ts";
import { exposureWarningsOf } from "../../../src/run/consent/recorded.ts";
import { withReport } from "../../../src/run/managed/report.ts";
import type { RunRecord } from "../../../src/run/record.ts";
import { address, aNetwork, aRun, aSpec } from "../../builders.ts";

const id = (number: number): Hex => toHex(number, { size: 32 });
const task = { spec: aSpec({ env: { HF_TOKEN: "not-real" } }), secrets: ["HF_TOKEN"] };

/** Run number N is at node N. Without `heldBy`, it is a record of release 0.4.0. */
function recordOf(
  number: number,
  more: Partial<RunRecord> = {},
  lease: Parameters<typeof aRun>[0] = {},
  run = {},
): RunRecord {
  const taskId = id(number);
  const own = {
    ...aRun({ taskId, node: address(number), ...lease }),
    ...task,
    taskId,
    orders: [taskId],
    ...run,
  };
  return newRecord({ id: taskId, consumer: address(9), name: "run", createdAt: number, run: own, ...more });
}

/** The chain has orders 1 to 3, and no node hands out its note. */
function contextOf(records: readonly RunRecord[]): never {
  const tasks = [1, 2, 3].map((at) => ({
    taskId: id(at),
    orderedAt: at,
    endedAt: at,
    leases: [{ node: address(at) }],
  }));
  const market = {
    runs: async () => tasks,
    run: async (wanted: Hex) => tasks.find(({ taskId }) => taskId === wanted),
  };
  const access = { market, links: { ask: async () => ({}) } };
  const all = async () => [...records];
  return {
    access,
    account: { host: { store: { all } }, records: all, access: () => access, list: async () => [{ tasks }] },
  } as never;
}

async function holdersOf(number: number, ...records: RunRecord[]): Promise<number[] | undefined> {
  const [files] = await traceStartingFiles(contextOf(records), task as never, { resumes: id(number) });
  return files?.holders.map(({ node }) => Number(node)).sort();
}

describe("the holders of a run's saved files", () => {
  it("include those that it inherited, even if the earlier records are gone", async () => {
    deepEqual(await holdersOf(3, recordOf(3, { heldBy: [{ node: address(1) }], resumes: id(2) })), [1, 3]);
  });

  it("follow the resumes, kept machines and volumes in records of earlier releases", async () => {
    const volumes = { project: "p", isCached: false, named: [{ name: "data" }] };
    const records = [
      recordOf(1, {}, { volumes }),
      recordOf(2, {}, { volumes }),
      recordOf(3),
      recordOf(4, { reuses: id(2) }),
      recordOf(5, { resumes: id(4) }),
    ];
    deepEqual(await holdersOf(5, ...records), [1, 2, 4, 5]);
  });

  it("include a former provider, whose own snapshots do not count its successor", async () => {
    const former = [{ taskId: id(1), index: 0, node: address(1), site: 0 }];
    const moved = recordOf(2, { heldBy: [] }, {}, { former, orders: [id(1), id(2)] });
    deepEqual(await holdersOf(2, moved), [1, 2]);
    const [volume] = await traceVolumes(contextOf([moved]), [{ name: "data", savedBy: [id(1)] }]);
    deepEqual(volume?.holders, [{ node: address(1) }]);
  });

  it("are all earlier nodes if another machine ordered it, and its node withholds the note", async () => {
    deepEqual(await holdersOf(2), [1, 2]);
  });

  it("cannot be erased by a controller's report", async () => {
    const controller = { allowance: "a", runs: 1, lease: { taskId: id(7), index: 0, node: address(7) } };
    const record = recordOf(3, { controller, heldBy: [{ node: address(5) }] });
    deepEqual(await holdersOf(3, withReport(record, recordOf(3, { heldBy: [] }))), [1, 2, 3, 5, 7]);
  });
});

it("a controller's report adds a warning, but can neither remove it nor claim consent", () => {
  const report = (answer: "agreed" | "unasked") =>
    recordOf(1, { exposures: [{ node: address(1), provider: "a\u001bb", secrets: [], answer }] });
  equal(withReport(recordOf(1), report("agreed")).exposures, undefined);
  const warned = withReport(withReport(recordOf(1), report("unasked")), recordOf(1));
  match(exposureWarningsOf(warned).join(), /gives HF_TOKEN to a\?b/);
});

describe("an unattended run that loads a stranger's files beside secrets", () => {
  const closed = { providers: [address(2)] };

  async function warningsOf(policy: Parameters<typeof aNetwork>[0], mustContinue: boolean): Promise<string> {
    const warnings: string[] = [];
    const market = {
      network: aNetwork(policy),
      node: async () => ({}),
    };
    const context = {
      task,
      access: { market },
      answers: async () => [],
      remember: async () => undefined,
      warn: (words: string) => warnings.push(words),
    };
    const files = [{ source: "the volume data", holders: [{ node: address(1) }] }];
    await consentToFiles(context as never, files, {
      providers: [address(2)],
      trustSaved: false,
      mustContinue,
    });
    return warnings.join();
  }

  it("is refused under a policy", () => rejects(warningsOf(closed, false), { code: "NOT_ALLOWED" }));

  it("tries again if the endorsements are unreadable, unless it must continue", async () => {
    const unreadable = { endorsers: [{ address: address(8) }] };
    await rejects(warningsOf(unreadable, false), { code: "ENDORSEMENTS_UNREADABLE", retryable: true });
    match(await warningsOf(unreadable, true), /unknown whether a stranger held the volume data/);
  });

  it("goes ahead with a warning without a policy, or to replace its provider", async () => {
    match(await warningsOf({}, false), /the volume data.*HF_TOKEN/);
    match(await warningsOf(closed, true), /the volume data.*HF_TOKEN/);
  });
});
