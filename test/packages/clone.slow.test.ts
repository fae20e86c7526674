/** A fresh clone of a user who has neither dpkg nor flock, as on a Mac, and whose caches are empty. */
import assert from "node:assert/strict";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { type Dekuper, planRunAndFetch, startMarketOf } from "./consumer.ts";
import { BareUser } from "./user.ts";

describe("a clone on a machine without dpkg and flock", () => {
  let user: BareUser;
  let cwd = "";
  let stopMarket: (() => Promise<void>) | undefined;
  /** npm chooses the packages of a Mac. So the clone has no anvil, and no binary that runs here. */
  const env = { npm_config_os: "darwin", npm_config_cpu: "arm64", npm_config_ignore_scripts: "true" };
  const dekuper: Dekuper = (...args) => user.start("npm", ["run", "-s", "dekuper", "--", ...args], { cwd });

  before(async () => {
    user = await BareUser.create();
    cwd = join(user.home, "dekuper");
    await user.run("git", ["clone", "--quiet", `file://${user.publishWorkingTree()}`, cwd]);
    stopMarket = await startMarketOf(user);
  });
  after(() => stopMarket?.());

  it("says what `npm start` needs, and installs nothing for it", async () => {
    const said = await user.start("npm", ["start", "--silent"], { cwd }).said(1);
    assert.match(said, /the local market needs .+dev container.+`npm run dekuper -- --market FILE/);
    assert.ok(!existsSync(join(cwd, "node_modules")));
  });

  it("installs the packages of a Mac for the first command", async () => {
    const { stdout } = await user.run("npm", ["run", "-s", "dekuper", "--", "--help"], { cwd, env });
    assert.match(stdout, /^Usage: dekuper/);
    assert.ok(existsSync(join(cwd, "node_modules", "@esbuild", "darwin-arm64")));
    assert.ok(!existsSync(join(cwd, "node_modules", "@foundry-rs", "anvil-linux-amd64")));
  });

  it("plans, runs and fetches", () => planRunAndFetch(user, dekuper));

  it("builds nothing when npm prepares it", async () => {
    rmSync(join(cwd, "cli", "dist"), { recursive: true, force: true });
    await user.run("npm", ["run", "prepare"], { cwd });
    assert.ok(!existsSync(join(cwd, "cli", "dist")));
  });
});
