import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Proposal } from "@dekuper/client";
import { parseGpu } from "@dekuper/protocol";
import type { Address } from "viem";
import { address, aSpec } from "../../../packages/client/test/builders.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { runHere } from "../../../test/kit/in-process.ts";
import { freeOf, gpuListingsOf, printGpuListings } from "../../src/commands/runs/gpus.ts";
import { formatUsageTable } from "../../src/commands/runs/stats.ts";
import { printActiveRuns } from "../../src/commands/runs/status.ts";
import { describeSweep } from "../../src/commands/runs/sweep-messages.ts";
import { createProgress } from "../../src/output/progress.ts";
import { printPlan } from "../../src/runs/plan/print-plan.ts";
import { launchPrompts } from "../../src/runs/questions.ts";
import { Reporter } from "../../src/runs/reporter.ts";
import { onScreen, overlongLines } from "../screen.ts";

const token = { symbol: "dUSD", decimals: 6 };
const [gpu, ratePerHour] = ["2x H100 80GB", 2_200_000n];

describe("on a terminal of 80 columns", () => {
  it("every plan and every question before a launch names the GPU", async () => {
    const spec = aSpec({ duration: 3_600, resources: { ...aSpec().resources, gpus: 2, gpuModel: "" } });
    const proposal = {
      ...{ token, gpu, hires: 1, trials: 1, ways: [], declined: [], stopped: [] },
      task: { spec, order: { duration: 4_200, prepaid: 3_600 } },
      offers: [{ node: address(1), provider: "provider1", workers: 1, paid: 0n, ratePerHour, gpu }],
      account: { free: 10n ** 9n, leases: [] },
      price: { ratePerHour, atMost: 5_140_000n, margin: 2_570_000n },
    };
    for (const change of [{}, { trials: 3 }, { isWaiting: true }, { warm: { seconds: 60 } }])
      for (const verbose of [false, true]) {
        const { context, seen } = onScreen({ answer: "y", options: { verbose } });
        const prompts = launchPrompts(
          context,
          { market: { network: {} } } as never,
          {},
          new Reporter(context),
          change.trials ? describeSweep : undefined,
        );
        await prompts.confirm?.({ ...proposal, ...change } as unknown as Proposal);
        assert.deepEqual(overlongLines(seen()), []);
        assert.match(seen(), /^\S+: 2x H100 80GB, .*\(2x H100 80GB\)[^(]*\? \[y\/N\] y\n$/s);
        if (verbose) assert.match(seen(), /^provider1 .* 2x H100 80GB +2\.20 dUSD/m);
        else if (!change.warm)
          assert.match(
            seen(),
            /^cost +5\.14 dUSD at most, .*\(1h \+ 10m to save results\)\nmargin +2\.57 dUSD /m,
          );
      }
  });

  it("a plan without a GPU says so, and offers a cheaper one unless the user chose the size", () => {
    const planWith = (typed: object): string => {
      const { out, seen } = onScreen();
      out.caller = { ...out.caller, isInferred: true, typed };
      const offer = { node: address(1), provider: "provider1", workers: 1, ratePerHour, hasImage: true };
      printPlan(out, {
        ...{ token, hires: 1, trials: 1, ways: [], declined: [], stopped: [], offers: [offer, offer, offer] },
        task: {
          spec: aSpec({ resources: { ...aSpec().resources, gpus: 0 } }),
          order: { duration: 60, prepaid: 60 },
        },
        account: { free: 10n ** 9n, leases: [] },
        price: { ratePerHour, atMost: 0n, margin: 0n },
        cheaperGpu: { ratePerHour: 1_000_000n, size: { vCpus: 4, memoryMiB: 3_072, storageMiB: 4_096 } },
      } as unknown as Proposal);
      return seen();
    };
    assert.match(
      planWith({}),
      /^\S+: no GPU, .*available now \(2 other offers\).*\nnote: `--gpu 1` costs less: 1\.00/s,
    );
    for (const typed of [{ memory: "8Gi" }, { gpu: "0" }]) assert.doesNotMatch(planWith(typed), /--gpu/);
  });

  const size = { vCpus: 40, memoryMiB: 81_920, storageMiB: 245_760 };

  it("`gpus` lists the matching offers, cheapest first", () => {
    const machines = [
      { gpus: 8, gpuModel: "H100", gpuMemoryMiB: 81_559, count: 2, gpuHour: 2_000_000n },
      { gpus: 4, gpuModel: "L40S", gpuMemoryMiB: 46_068, count: 1 },
      { gpus: 0, gpuModel: "", count: 1 },
    ].map((machine) => ({ ...machine, ...size }));
    const nodes = [
      {
        address: address(1),
        offer: { name: "Lab", machines, rates: { gpuHour: 900_000n, vCpuHour: 50_000n } },
      },
    ] as never;
    const { out, seen } = onScreen();
    const all = gpuListingsOf(nodes);
    const withFree = (free: [Address, number][]) =>
      all.map((one) => ({ ...one, ...freeOf(one, all, new Map(free)) }));
    printGpuListings(out, withFree([[address(1), 6]]), token, 3);
    assert.match(
      seen(),
      /\nL40S 48GB +4 +4 +≤4 +1\.30 dUSD +Lab .*\nH100 80GB +8 +16 +≤6 +2\.20 dUSD .*\n\n/,
    );
    assert.partialDeepStrictEqual(withFree([[address(1), 20]]), [{ freeGpus: 4 }, { freeGpus: 16 }]);
    assert.partialDeepStrictEqual(withFree([]), [{ freeGpus: null }, { freeGpus: null }]);
    for (const wanted of ["h100", "60GB+", "8"])
      assert.deepEqual(
        gpuListingsOf(nodes, parseGpu(wanted)).map(({ gpuModel }) => gpuModel),
        ["H100"],
      );
  });

  it("`gpus` marks simulated GPUs, and lists only the real one for a request without a model", () => {
    const real = { gpus: 1, gpuModel: "RTX-4090", gpuMemoryMiB: 24_564, count: 1, ...size };
    const machines = [real, { ...real, gpuModel: "L4", isSimulated: true, isByNameOnly: true }];
    const nodes = [
      {
        address: address(1),
        offer: { name: "Lab", machines, rates: { gpuHour: 900_000n, vCpuHour: 50_000n } },
      },
    ] as never;
    const { out, seen } = onScreen();
    printGpuListings(out, gpuListingsOf(nodes), token, 3);
    assert.match(seen(), /\nRTX-4090 24GB +1 .*\nL4 24GB \(simulated\) .*gets L4 only if --gpu names/s);
    assert.deepEqual(overlongLines(seen()), []);
    assert.deepEqual(
      gpuListingsOf(nodes, parseGpu(1)).map(({ gpuModel }) => gpuModel),
      ["RTX-4090"],
    );
  });

  it("a long step prints its progress into a pipe twice a minute", ({ mock }) => {
    mock.timers.enable({ apis: ["Date"], now: 0 });
    const lines: string[] = [];
    const progress = createProgress({
      streams: { stderr: {} },
      note: (line: string) => lines.push(line),
      paintNote: () => ">",
    } as never);
    for (let step = 0; step < 8; step++) {
      progress.step("preparing", `${step} GB`, { mayBeLong: true });
      mock.timers.tick(10_000);
    }
    assert.deepEqual(lines, ["> preparing", "  3 GB", "  6 GB"]);
  });

  it("`status` adds up what is billed, and counts a shared controller once", () => {
    const run = {
      id: "0x12",
      name: "a",
      cost: 0n,
      conditions: [],
      controller: { taskId: "0x1", ratePerHour: 100_000n },
    };
    const runs = [
      { ...run, gpu, phase: "running", leases: [{ state: "running", ratePerHour }] },
      { ...run, phase: "waiting", leases: [] },
    ];
    const { out, seen } = onScreen();
    printActiveRuns(out, runs as never, token);
    assert.match(seen(), /running +2x H100 80GB +2\.20 dUSD.*You are paying 2\.30 dUSD an hour/s);
  });

  it("`status` names a failing condition with its run, its age and its remedy", () => {
    const message = `The lease cannot be stopped, so billing continues: ${"too little gas. ".repeat(5)}`;
    const conditions = [{ since: Date.now() / 1000 - 7_200, message, remedy: "Send some." }];
    const { out, seen } = onScreen();
    printActiveRuns(
      out,
      [{ id: "0x12", name: "a", cost: 0n, phase: "replacing", leases: [], conditions }] as never,
      token,
    );
    assert.match(seen(), /^warning: a: Failing for 2h\. The lease cannot .*^Send some\.$/ms);
    assert.deepEqual(overlongLines(seen()), []);
  });

  it("`status` warns of a waiting run only if it is stranded", () => {
    const run = {
      id: `0x${"12".repeat(32)}`,
      name: "a",
      cost: 0n,
      phase: "hiring",
      leases: [],
      conditions: [],
    };
    const shown = (change: object): string => {
      const { out, seen } = onScreen();
      printActiveRuns(out, [{ ...run, isActive: true, isStranded: true, ...change }] as never, token);
      assert.deepEqual(overlongLines(seen()), []);
      return seen();
    };
    assert.match(shown({}), /^warning: a waits without a supervisor.*`dekuper attach 0x12121212 --detach`/ms);
    assert.doesNotMatch(shown({ isStranded: false }), /warning/);
  });

  it("`status` suggests attaching the oldest waiting run first", () => {
    const waiting = { name: "a", cost: 0n, phase: "hiring", leases: [], conditions: [], isActive: true };
    const { out, seen } = onScreen();
    printActiveRuns(
      out,
      ["0x22", "0x11"].map((id) => ({ ...waiting, id, isStranded: true })) as never,
      token,
    );
    assert.match(seen(), /attach\s0x11\s0x22\s/);
  });

  it("`stats` fits the screen with many GPUs and workers", () => {
    const bytes = 500 * 2 ** 30;
    const gpus = Array(8).fill({ loadPercent: 100, memoryBytes: bytes });
    const now = { at: 0, cpuMs: 0, memoryBytes: bytes, memoryLimitBytes: bytes, diskBytes: bytes, gpus };
    const { out, seen } = onScreen();
    const lines = formatUsageTable(
      out,
      [0, 1, 2, 3].map((worker) => ({ worker, now, cpus: 64 })),
      aSpec().resources,
    );
    out.line(lines.join("\n"));
    assert.deepEqual([lines.length, overlongLines(seen())], [23, []]);
  });

  it("a gap in a log is marked on a line of its own, also with --quiet", async () => {
    const { context, seen } = onScreen();
    context.out.isQuiet = true;
    const { show } = new Reporter(context);
    await show({ kind: "log", rank: 0, bytes: Buffer.from("step 1") } as never);
    await show({ kind: "gap", rank: 0, bytes: 900 } as never);
    await show({ kind: "log", rank: 0, bytes: Buffer.from("99\n") } as never);
    assert.equal(seen(), "step 1\n[900 bytes of the log are left out here]\n99\n");
  });

  it("a command that has ended gets no check mark for running", async () => {
    const { context, seen } = onScreen();
    const reporter = new Reporter(context);
    for (const phase of ["starting", "running", "ending"])
      await reporter.show({ kind: "status", status: { phase, workers: [] } } as never);
    context.progress.fail("failed");
    assert.deepEqual(seen().match(/[✓✗].*/g), ["✓ unpacking the inputs", "✗ failed"]);
  });
});

it("`status` says that nothing runs without a market, but not if it cannot read one", async () => {
  const status = (...flags: string[]) => runHere(["status", ...flags], { stateDir: scratchFolder() });
  assert.partialDeepStrictEqual((await status("--json")).json(), {
    isRunning: false,
    providers: [],
    parts: [],
    runs: [],
  });
  assert.match((await status()).stdout, /^Nothing runs\.\n\nnext: .* up\n$/);
  assert.match((await status("--network", "gone")).stdout, /^warning: Could not check/);
});
