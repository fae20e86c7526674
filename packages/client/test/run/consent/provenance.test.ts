import { deepEqual, equal, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { type Hex, toHex } from "viem";
import { TrustSource } from "../../../src/chain/trust-source.ts";
import type { ProviderChoice } from "../../../src/model/provider-choice.ts";
import { EMPTY_USER_TRUST } from "../../../src/model/user-trust.ts";
import { consentToFiles, consentToProvider } from "../../../src/run/consent/consent.ts";
import { traceStartingFiles, traceVolumes } from "../../../src/run/consent/provenance.ts";
import { withReport } from "../../../src/run/managed/report.ts";
import { newRecord } from "../../../src/run/phase.ts";
import type { RunRecord } from "../../../src/run/record.ts";
import { adoptTask } from "../../../src/run/stored-task.ts";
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

it("a controller's report cannot claim consent", () => {
  const report = recordOf(1, {
    exposures: [{ node: address(1), provider: "a", secrets: [], answer: "agreed" }],
  });
  equal(withReport(recordOf(1), report).exposures, undefined);
});

it("a run that takes over a task publishes only what the user has agreed to", async () => {
  const open = { ...task, copyTo: "hf://me/open", isCopyPublic: true };
  const publishes = async (before: object | undefined, allow?: string[]) => {
    const record = recordOf(1, { task: before as never });
    const account = { update: async (_: Hex, change: (now: RunRecord) => RunRecord) => change(record) };
    return (await adoptTask(account as never, record, { ...open, allow } as never)).task?.isCopyPublic;
  };
  equal(await publishes(undefined), undefined);
  equal(await publishes({ ...open, copyTo: "hf://me/other" }), undefined);
  equal(await publishes(open), true);
  equal(await publishes(undefined, ["public-output"]), true);
});

describe("an unattended run", () => {
  const closed = { providers: [address(2)] };
  const [REFUSED, WAITS] = [false, true].map((retryable) => ({ code: "NOT_ALLOWED", retryable })) as [
    object,
    object,
  ];

  interface Situation extends Pick<ProviderChoice, "trust"> {
    readonly isUnderWay?: boolean;
    readonly acceptsStrangers?: boolean;
  }

  function unattended(
    policy: Parameters<typeof aNetwork>[0],
    { trust, isUnderWay, acceptsStrangers }: Situation,
  ): never {
    const network = aNetwork(policy);
    const source = new TrustSource({ network, userTrust: () => ({ ...EMPTY_USER_TRUST, acceptsStrangers }) });
    return {
      task: { ...task, choice: { trust } },
      access: { market: { network, node: async () => ({}) }, links: { trust: () => source } },
      answers: async () => [],
      remember: async () => undefined,
      isUnderWay,
    } as never;
  }
  const files = [{ source: "the volume data", holders: [{ node: address(1) }] }];
  const load = (policy: Parameters<typeof aNetwork>[0], situation: Situation = {}, trustSaved = false) =>
    consentToFiles(unattended(policy, situation), files, trustSaved);
  const order = (situation: Situation) =>
    consentToProvider(unattended({}, situation), { node: address(1), provider: "Stranger" });

  it("goes to a stranger without a policy only if the user has admitted strangers", async () => {
    await rejects(order({}), { ...REFUSED, hint: /--trust anyone/ });
    equal(await order({ trust: "anyone" }), true);
    equal(await order({ acceptsStrangers: true }), true);
  });

  it("loads a stranger's files beside secrets only with consent", async () => {
    for (const policy of [closed, {}]) {
      await rejects(load(policy), { ...REFUSED, hint: /--trust-saved/ });
      await load(policy, {}, true);
    }
    await rejects(load(closed, { trust: "anyone" }), REFUSED);
    await load({}, { trust: "anyone" });
    await load({}, { acceptsStrangers: true });
  });

  it("waits for that consent if it is under way, and needs none if it admits strangers", async () => {
    await rejects(order({ isUnderWay: true }), { ...WAITS, hint: /dekuper trust add/ });
    await rejects(load(closed, { isUnderWay: true }), { ...WAITS, hint: /dekuper trust add/ });
    await load(closed, { isUnderWay: true, trust: "anyone" });
  });

  it("tries again if the endorsements are unreadable", async () => {
    const unreadable = { endorsers: [{ address: address(8) }] };
    await rejects(load(unreadable, { isUnderWay: true }), {
      code: "ENDORSEMENTS_UNREADABLE",
      retryable: true,
    });
  });
});
