import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { planRunAndFetch, startMarketOf } from "./consumer.ts";
import { BareUser } from "./user.ts";

it("a user without root and with empty caches installs the command globally, runs a task and updates it", async (t) => {
  const user = await BareUser.create();
  const prefix = join(user.home, "programs");
  const npm = (...args: string[]) => user.run("npm", [...args, "--global", "--prefix", prefix]);
  const url = `git+file://${user.publishWorkingTree()}`;
  const command = join(prefix, "bin", "dekuper");

  await npm("install", url);
  assert.deepEqual(readdirSync(join(prefix, "bin")), ["dekuper"]);
  t.after(await startMarketOf(user));
  await planRunAndFetch(user, (...args) => user.start(command, args));

  await npm("uninstall", "@dekuper/repository");
  assert.deepEqual(readdirSync(join(prefix, "bin")), []);
  await npm("install", url);
  assert.match((await user.run(command, ["list"])).stdout, /copy/);
});
