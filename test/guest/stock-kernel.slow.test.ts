/** The oldest supported system with its own kernel, which cannot id-map a tmpfs, and its own pasta, nft and AppArmor profiles. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { serveNames } from "../../packages/kubernetes/test/internet/dns.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { Lan, ROUTER } from "../lab/lan.ts";
import { CLONE, prepareGuestClusters } from "./disk.ts";
import { Guest } from "./guest.ts";

await enterNewNetwork(() => prepareGuestClusters(["busybox"]));

it("Debian 12 with its own kernel", { timeout: 3_600_000 }, async (t) => {
  await using _lan = new Lan();
  await using _names = await serveNames(ROUTER, { "mirror.example.org": ROUTER });
  await using guest = await Guest.start({ debian: 12, kernel: "stock", images: ["busybox"] });
  const profiles = () => guest.read("cat $(find /etc/apparmor.d -type f | sort) | sha256sum");
  const before = await profiles();
  assert.match(await guest.read("uname -r"), /^6\.1\./);

  await t.test("passes the probe", async () => {
    const probe = `unshare --net --mount --pid --fork --mount-proc sh ${CLONE}/packages/machine/probe.sh`;
    assert.equal(await guest.read(probe), "");
  });

  await t.test(
    "loads the firewall rules, confines pasta, and runs a container of a task's shape",
    async () => {
      const found = JSON.parse(
        await guest.read(`node ${CLONE}/test/guest/run-container.ts mirror.example.org`),
      );
      assert.match(found.container, /^memory\s+0\s+65536\s+65536\s+$/);
      assert.match(found.answer, new RegExp(`Address: ${ROUTER}`));
      assert.match(found.profile, /^pas(st|ta) \(enforce\)/);
      assert.equal(await profiles(), before);
    },
  );
});
