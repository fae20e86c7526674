/** A local market on a desktop with systemd, cgroup v2, AppArmor, swap, ufw and Docker. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { defaultCacheDir, prepareCluster } from "@dekuper/kubernetes";
import { shellQuote } from "@dekuper/protocol";
import { bundleCommand } from "../../packages/provision/src/checkout.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { Lan } from "../lab/lan.ts";
import { Guest } from "./guest.ts";

const images = ["busybox", "torch", "dekuper"] as const;
await enterNewNetwork(async () => {
  await bundleCommand(undefined);
  await prepareCluster({ cacheDir: defaultCacheDir(), images });
});

const GREEDY_CHILD = {
  name: "spared",
  template: "batch",
  command: '(a=x; while :; do a=$a$a; done) || echo "parent alive after $((6 * 7)), as user $(id -u)"',
  resources: { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "10m" },
};

it("a desktop", { timeout: 3_600_000 }, async (t) => {
  await using _lan = new Lan();
  await using guest = await Guest.start({ debian: 13, kernel: "fast", images });
  await guest.read("fallocate -l 1G /swap && chmod 600 /swap && mkswap /swap && swapon /swap");
  await guest.read("ufw allow 22/tcp && ufw --force enable && systemctl start docker");
  assert.match(await guest.read("iptables -S"), /-P INPUT DROP.*-P FORWARD DROP.*DOCKER-USER/s);
  const settings = () =>
    guest.read("sysctl kernel.panic kernel.panic_on_oops vm.overcommit_memory && iptables -S");
  const before = await settings();
  await guest.run("owner", `echo ${shellQuote(JSON.stringify(GREEDY_CHILD))} > task.yaml`);

  await t.test(
    "gets Kubernetes from `dekuper up` as root, and changes neither its sysctls nor its rules",
    async () => {
      assert.match(await guest.run("root", "dekuper up --providers 1"), /mode market with real Kubernetes/);
      assert.equal(await settings(), before);
      assert.equal(await guest.read("cat /proc/$(pgrep '^pas(st|ta)')/attr/current"), "pasta (enforce)");
    },
  );

  await t.test("bills a task whose parent survives a child that exceeds the memory limit", async () => {
    assert.match(
      await guest.run("root", "dekuper run ~owner/task.yaml --yes", 1),
      /parent alive after 42, as user 0.*result is incomplete/,
    );
    const [{ paid }] = JSON.parse(await guest.read("dekuper list --json"));
    assert.ok(BigInt(paid) > 0n);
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

  await t.test("has no unit or cgroup of the cluster after `dekuper down`", async () => {
    await guest.run("root", "dekuper down");
    assert.equal(
      await guest.read(
        "systemctl list-units --all --no-legend 'dekuper-*'; find /sys/fs/cgroup -name 'dekuper-*'",
      ),
      "",
    );
  });

  await t.test(
    "runs tasks without user namespaces for the user who typed sudo, in their own name",
    async () => {
      await guest.read("sysctl user.max_user_namespaces=0");
      const started = await guest.run("owner", "sudo dekuper up --providers 1");
      assert.match(started, /Tasks run as user 1000 .*user namespace does not start.*unshare.* It needs /);
      const [setState] = /export DEKUPER_STATE=\S+/.exec(started) ?? assert.fail(started);
      const said = await guest.run(
        "owner",
        `${setState}; dekuper run task.yaml --yes --to result || stat -c %U result`,
      );
      assert.match(said, /parent alive after 42, as user 1000.*result is incomplete.* owner /);
      assert.match(await guest.run("owner", `${setState}; dekuper down`), /sudo dekuper down/);
      await guest.run("owner", "sudo dekuper down");
      assert.equal(await guest.read("find ~owner -name network.json"), "");
    },
  );
});
