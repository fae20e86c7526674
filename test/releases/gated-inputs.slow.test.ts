/** Release 0.4.0 knows no links to gated repositories. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { MockHub } from "../../packages/client/test/mock-hub.ts";
import { TestMarket } from "../kit/market.ts";
import { enterNetworkWithHub } from "../kit/own-hub.ts";
import type { User } from "../kit/user.ts";
import { whyMissing } from "./history.ts";
import { releases } from "./releases.ts";
import { type Version, versionOf } from "./version.ts";

const release = releases.find(({ version }) => version === "0.4.0") ?? assert.fail();
const skip = await whyMissing(release);
const hub = new MockHub({ "config.json": "small and ", "model.bin": "large\n" });
if (!skip) await enterNetworkWithHub(hub, () => versionOf(release));

describe("gated inputs with release 0.4.0", { skip }, () => {
  let released: Version;
  let network: TestMarket;
  before(async () => {
    released = await versionOf(release);
    network = await TestMarket.open({
      mode: "light",
      providers: 2,
      adaptCluster: async (cluster) =>
        cluster.provider === "provider1" ? { ...cluster, command: released.command } : cluster,
    });
  });
  after(() => network?.[Symbol.asyncDispose]());

  async function aUser(): Promise<User> {
    hub.visits.length = 0;
    return (await network.consumer()).user.with({ env: { HF_TOKEN: hub.token } });
  }
  const run = (user: User, fields: object, ...flags: string[]) =>
    user.start(
      "run",
      user.task("tune", "cat gated/*", { inputs: ["hf://org/gated"], ...fields }),
      "--yes",
      ...flags,
    );
  const only = (index: number): string[] => ["--only", network.provider(index).operator.address];
  const hasNodeUsedToken = (): boolean =>
    hub.visits.some(({ isDaemon, token }) => isDaemon && token !== undefined);

  it("its daemon downloads with the token of a task that lists it, after a warning", async () => {
    const said = await run(await aUser(), { env: ["HF_TOKEN"] }, ...only(0)).said();
    assert.match(said, /small and large/);
    assert.match(said, /cannot use signed links.*sendHubToken: false/s);
    assert.ok(hasNodeUsedToken());
  });

  it("its daemon gets no token that the task does not list or forbids, and a newer one gets the run", async () => {
    const user = await aUser();
    user.write({ ".env": `HF_TOKEN=${hub.token}\n` });
    for (const fields of [{}, { envFile: ".env", sendHubToken: false }]) {
      const declined = run(user, fields, ...only(0));
      await declined.ended;
      assert.match(declined.stderr(), /must upgrade.*env: \[HF_TOKEN\]/s);
    }
    assert.match(await run(user, {}).output(), /small and large/);
    assert.ok(!hasNodeUsedToken());
  });

  it("its command still has the checkout's daemon download with the token", async () => {
    const user = await aUser();
    user.command = released.command;
    assert.match(await run(user, { env: ["HF_TOKEN"] }, ...only(1)).output(), /small and large/);
    assert.ok(hasNodeUsedToken());
  });
});
