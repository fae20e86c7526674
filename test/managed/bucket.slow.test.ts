/** Managed runs with checkpoints in MinIO. The market has a network namespace, in which the bucket can have a public address. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { after, describe } from "node:test";
import { BUCKETS } from "../cases/own-internet.ts";
import { startMinio } from "../integration/minio.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { killDaemon } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { sharingFault } from "../kit/shared-fault.ts";
import { until } from "../kit/until.ts";
import { installMinio } from "../provider/programs.ts";
import { aTraining, COPIED, managedBy, UNDISTURBED } from "./training.ts";

reuseCommandProcesses();

await enterNewNetwork(installMinio);
execFileSync("ip", ["-batch", "-"], { input: `link set lo up\naddress add ${BUCKETS}/32 dev lo\n` });
const network = await TestMarket.open({ mode: "light", providers: 3, images: ["busybox", "dekuper"] });
const minio = await startMinio(network.state.path("minio"), BUCKETS);
after(async () => {
  await minio.close();
  await network[Symbol.asyncDispose]();
});
// The second provider has the fewest GPUs, so it is the cheapest for a task without any.
const [spare, lost, trusted] = [network.provider(0), network.provider(1), network.provider(2)];

describe("a controller replaces a lost provider from the user's bucket", { concurrency: true }, () => {
  const itAfterLoss = sharingFault(() => killDaemon(network, lost));
  const ways = { "through presigned URLs": [], "with a shared login": ["--share-bucket-login"] };
  for (const [title, flags] of Object.entries(ways))
    itAfterLoss(title, async (strike) => {
      const command = "head -c 3000000 /dev/urandom > $CHECKPOINT_DIR/large; sh train.sh";
      const fields = { command, checkpoints: "s3://mine/my runs", env: { HOLD: "1" } };
      const { path, when, untilControllerEnds, ...own } = await aTraining(network, "train", fields);
      const user = own.user.with({ env: minio.env });
      await user.json("run", path, ...managedBy(trusted), "--controller-disk", "1Mi", ...flags, "--detach");
      const { controller, leases } = await when("a provider", ({ phase }) => phase === "running");
      assert.equal(leases[0]?.node, lost.operator.address);
      const shell = ["shell", controller.taskId, "--", "sh", "-c"];
      const brief = await user.run(
        ...shell,
        'read -r line <"$DEKUPER_INPUT_DIR/brief.json"; printf %s "$line"',
      );
      assert.equal(brief.includes(minio.env.AWS_SECRET_ACCESS_KEY), flags.length > 0);
      // MinIO keeps a folder for each object. Slot 0 takes the first manifest, which is written last.
      const folder = `my runs/${leases[0]?.taskId.slice(0, 10)}/lease-0/0`;
      await until("an upload", () => existsSync(network.state.path("minio", "mine", folder)));
      await strike();
      await untilControllerEnds();
      assert.equal((await when("its end", ({ end }) => end)).leases[0]?.node, spare.operator.address);
      await user.json("fetch", "train", "--to", "got");
      assert.equal(user.read("got/output/weights"), UNDISTURBED);
      assert.match(user.read("got/log"), /begins at step 10/);
      assert.doesNotMatch(await user.run("logs", controller.taskId), COPIED);
    });

  itAfterLoss("or from its own disk, once the URLs have expired", async (strike) => {
    const fields = { checkpoints: "s3://mine/expiring", env: { HOLD: "1" } };
    const { path, when, untilControllerEnds, ...own } = await aTraining(network, "train", fields);
    const user = own.user.with({ env: minio.env });
    // The URLs end with the login that signed them.
    const expiry = new Date(Date.now() + 45_000);
    await user
      .with({ env: { AWS_CREDENTIAL_EXPIRATION: expiry.toISOString() } })
      .json("run", path, ...managedBy(trusted), "--controller-disk", "64Mi", "--detach");
    const { controller, leases } = await when("a provider", ({ phase }) => phase === "running");
    assert.equal(leases[0]?.node, lost.operator.address);
    await until("the expiry", () => Date.now() > expiry.getTime());
    await until("a copy", async () => COPIED.test(await user.run("logs", controller.taskId)), {
      intervalMs: 2_000,
    });
    await strike();
    await untilControllerEnds();
    assert.equal((await when("its end", ({ end }) => end)).leases[0]?.node, spare.operator.address);
    await user.json("fetch", "train", "--to", "got");
    assert.equal(user.read("got/output/weights"), UNDISTURBED);
    assert.match(user.read("got/log"), /begins at step 10/);
  });
});
