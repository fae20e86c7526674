/** A light market's providers serve only listed accounts, so these runs also show that they admit nested allowances. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";
import { aTraining, managedBy, type Shown } from "./training.ts";

it("a lab lists, reads, stops and accounts for a member's managed run", async () => {
  await using network = await TestMarket.open({ mode: "light", images: ["busybox", "dekuper"] });
  const { user: lab, path, funds } = await aTraining(network, "train", { env: { HOLD: "1" } });
  const before = await funds();
  await lab.json("allowance", "give", "ada", "50", "--export", "ada.key");
  const workstation = lab.otherMachine();
  const ada = workstation.with({ env: { DEKUPER_KEY: lab.path("ada.key") } });
  await ada.json("run", path, ...managedBy(network.provider(1)), "--detach");

  const listed = async () =>
    (await lab.json<[{ running: number; spent: string }]>("allowance", "list", "--all"))[0];
  await until("controller and run are billed", async () => (await listed()).running === 2);
  const shared = await workstation.json<Shown[]>("list");
  assert.deepEqual(
    shared.map(({ phase }) => phase),
    ["running", "running"],
    "the member's stale record is ignored",
  );
  await lab.untilLogged("ada/train", /step 10/);
  await lab.json("stop", "ada/train", "--now");
  await until("the controller ends, with no replacement", async () => (await listed()).running === 0, {
    intervalMs: 3_000,
  });

  await until("the last claim", async () => (await lab.json("allowance", "close", "ada")).locked === "0");
  const cost = `${before - (await funds())}`;
  assert.equal((await listed()).spent, cost);
  assert.partialDeepStrictEqual(await lab.json("account", "statement", "--by-run"), {
    spending: [{ allowance: "ada", cost, runs: [{ name: "train" }] }],
  });
});
