/** `npm install --global git+file://…` by a user without root, whose caches are empty and who has only Node 20. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { type Dekuper, followInTheBackground, planRunAndFetch, startMarketOf } from "./consumer.ts";
import { BareUser } from "./user.ts";

/** Makes Node 26 pass for a Mac's. The Node that launches it stays what it is, and so installs a binary that runs here. */
const AS_ON_A_MAC = `if(parseInt(process.versions.node)>20)Object.defineProperty(process,'platform',{value:'darwin'})`;

describe("the command, installed from the git URL", () => {
  let user: BareUser;
  let prefix = "";
  let stopMarket: (() => Promise<void>) | undefined;
  const startWith =
    (env = {}): Dekuper =>
    (...args) =>
      user.start(join(prefix, "bin", "dekuper"), args, { env });
  const dekuper = startWith();

  before(async () => {
    user = await BareUser.create();
    prefix = join(user.home, "programs");
    await user.run("npm", [
      "install",
      "--global",
      "--prefix",
      prefix,
      `git+file://${user.publishWorkingTree()}`,
    ]);
    stopMarket = await startMarketOf(user);
  });
  after(() => stopMarket?.());

  it("brings only its WebRTC library, and is the only program", () => {
    const names = (folder: string) => readdirSync(join(prefix, folder)).sort();
    const webRtc = ["@node-datachannel", "detect-libc", "node-datachannel"];
    assert.deepEqual(names("lib/node_modules/@dekuper/repository/node_modules"), [
      ".package-lock.json",
      ...webRtc,
    ]);
    assert.deepEqual(names("bin"), ["dekuper"]);
  });

  it("installs Node 26 on its first start", async () => {
    const { stdout, stderr } = await user.run(join(prefix, "bin", "dekuper"), ["--help"]);
    assert.match(stdout, /^Usage: dekuper/);
    assert.match(stderr, /^set-up: installing Node 26\.\d+\.\d+ \(this is 20\./m);
  });

  it("plans, runs and fetches", () => planRunAndFetch(user, dekuper));

  it("follows a run in the background, and looks into it, as on a Mac", (t) =>
    followInTheBackground(
      t,
      user,
      startWith({ NODE_OPTIONS: `--import=data:text/javascript,${AS_ON_A_MAC}` }),
    ));

  it("says what to do for a local market and for a node", async () => {
    assert.match(
      await dekuper("up").said(1),
      /Only Dekuper's repository can start a local market.+`npm start`/s,
    );
    assert.match(
      await dekuper("node", "start").said(1),
      /install the package @dekuper\/node too.+`npm run pack`/s,
    );
  });

  it("is removed by the name that the manual gives", async () => {
    await user.run("npm", ["uninstall", "--global", "--prefix", prefix, "@dekuper/repository"]);
    assert.deepEqual(readdirSync(join(prefix, "bin")), []);
  });
});
