import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { loadConfig, type NodeStatus } from "../../oracle/src/index.ts";
import { testGpus, throttlingChecksOf } from "../../oracle/src/monitoring/doctor/gpu-probe.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { RTX_4090 } from "./driver/cards.ts";
import { changeCards, useStandInDriver } from "./driver/stand-in.ts";
import { up } from "./own-cards.ts";

/** From nvml.h. */
const REASONS = { softwarePowerCap: 0x4, hardwareThermalSlowdown: 0x40 };
const CAPPED = { ...RTX_4090, watts: { limit: 250, default: 450 }, clockReasons: REASONS.softwarePowerCap };
const LIMITED = /A GPU of \S+ is limited to 250 W of its default 450 W/;
const HOT = /A GPU of \S+ is thermally throttled/;

await useStandInDriver({ cards: [CAPPED] });

it("warns owner and consumer of a lowered power limit, and of heat that begins mid-run", async (t) => {
  await using market = await up({ providers: 1, env: { DEKUPER_LIGHT_ISOLATION: "none" } });
  const { user } = market;
  const ofNode = async (page: string) => (await fetch(`${market.provider(0).statusUrl}/${page}`)).text();
  const run = user.start("run", user.task("job", HOLD, { gpu: 1 }), "--yes");
  await run.until(LIMITED);
  assert.doesNotMatch(await user.run("stats"), HOT);
  await changeCards([{ ...CAPPED, clockReasons: REASONS.hardwareThermalSlowdown }]);
  await run.until(HOT);
  const config = join(market.provider(0).nodeDir, "node.yaml");
  const { rentedGpuChecks }: NodeStatus = JSON.parse(await ofNode("status"));
  const ofOwner = [await user.run("node", "status", "--config", config), JSON.stringify(rentedGpuChecks)];
  for (const text of [await user.run("show"), await user.run("stats"), ...ofOwner])
    for (const warning of [LIMITED, HOT]) assert.equal(text.split(warning).length, 2, text);
  const metric = /^dekuper_gpus_throttled\{machine="(.+)",cause="thermal"\} 1$/m;
  const host = metric.exec(await ofNode("metrics"))?.[1] ?? assert.fail("The metric is missing.");

  await user.release("job");
  assert.equal(await run.ended, 0);
  assert.doesNotMatch(await ofNode("status"), HOT);

  // A light market's daemon does not test free GPUs, so run the test that it shares with the doctor.
  const machine = { id: "", host, gpus: 1, gpuModel: "", memoryMiB: 1_024, isSimulated: false };
  const found = await until("the GPU is free", () => testGpus(loadConfig(config, {}), machine, t.signal));
  assert.equal(found.state, "passed", found.check.detail);
  assert.deepEqual(new Set(throttlingChecksOf(found.throttling ?? [])), new Set(rentedGpuChecks));
});
