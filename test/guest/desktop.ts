/** A local market on a desktop with systemd, cgroup v2, AppArmor, swap, ufw and Docker. */

import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { shellQuote } from "@dekuper/protocol";
import type { Guest } from "./guest.ts";

const GREEDY_CHILD = {
  name: "spared",
  template: "batch",
  command: '(a=x; while :; do a=$a$a; done) || echo "parent alive after $((6 * 7)), as user $(id -u)"',
  resources: { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "10m" },
};
const USER_NAMESPACES = "user.max_user_namespaces";

/** The owner starts it with sudo while the kernel allows no user namespaces, and stops it again. */
export async function tryLocalMarket(t: TestContext, guest: Guest): Promise<void> {
  const settings = () =>
    guest.read("sysctl kernel.panic kernel.panic_on_oops vm.overcommit_memory && iptables -S");
  const before = await settings();
  const allowed = await guest.read(`sysctl -n ${USER_NAMESPACES}`);
  await guest.read(`sysctl ${USER_NAMESPACES}=0`);
  await guest.run("owner", `echo ${shellQuote(JSON.stringify(GREEDY_CHILD))} > task.yaml`);
  const started = await guest.run("owner", "sudo dekuper up --providers 1");
  const [setState] = /export DEKUPER_STATE=\S+/.exec(started) ?? assert.fail(started);

  await t.test(
    "gets a local market without user namespaces, which changes neither sysctls nor rules",
    async () => {
      assert.match(started, /mode market with real Kubernetes/);
      assert.match(started, /Tasks run as user 1000 .*user namespace does not start.*unshare.* It needs /);
      assert.equal(await settings(), before);
    },
  );

  await t.test("bills the user who typed sudo for a task whose parent survives a greedy child", async () => {
    const said = await guest.run(
      "owner",
      `${setState}; dekuper run task.yaml --yes --to result || stat -c %U result`,
    );
    assert.match(said, /parent alive after 42, as user 1000.*result is incomplete.* owner /);
    const [run] = await guest.start("owner", `${setState}; dekuper list --json`).json<{ paid: string }[]>();
    assert.ok(BigInt(run?.paid ?? 0) > 0n);
  });

  await t.test("accounts for the cluster in a slice that weighs less than the owner's session", async () => {
    assert.match(
      await guest.read("systemctl daemon-reload; systemctl status dekuper.slice"),
      /Memory: .*kube-apiserver/s,
    );
    const [own = 0, cluster = 0] = (
      await guest.read("cd /sys/fs/cgroup && cat user.slice/cpu.weight dekuper.slice/cpu.weight")
    )
      .split("\n")
      .map(Number);
    assert.ok(cluster < own, `${cluster} against ${own}`);
  });

  await t.test("has no unit, cgroup or network file of that market after `sudo dekuper down`", async () => {
    assert.match(await guest.run("owner", `${setState}; dekuper down`), /sudo dekuper down/);
    await guest.run("owner", "sudo dekuper down");
    const leftovers = [
      "systemctl list-units --all --no-legend 'dekuper-*'",
      "find /sys/fs/cgroup -name 'dekuper-*'",
      "find ~owner -name network.json",
    ];
    assert.equal(await guest.read(leftovers.join("; ")), "");
  });

  await guest.read(`sysctl ${USER_NAMESPACES}=${allowed}`);
}
