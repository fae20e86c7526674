import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import type { NodeStatus } from "@dekuper/node";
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

it("warns owner and consumer of a lowered power limit, and of heat that begins mid-run", async () => {
  await using market = await up({ providers: 1, env: { DEKUPER_LIGHT_ISOLATION: "none" } });
  const { user } = market;
  const ofNode = async (page: string) => (await fetch(`${market.provider(0).statusUrl}/${page}`)).text();
  await until("the test of the free GPU warns", async () => LIMITED.test(await ofNode("status")));
  assert.match(await ofNode("metrics"), /^dekuper_gpus_throttled\{.*"power-limit"\} 1$/m);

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
  assert.match(await ofNode("metrics"), /^dekuper_gpus_throttled\{.*"thermal"\} 1$/m);

  await user.release("job");
  assert.equal(await run.ended, 0);
  assert.doesNotMatch(await ofNode("status"), HOT);
});
