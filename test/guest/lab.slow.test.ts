/**
 * One machine with systemd, swap, ufw and Docker: first a local market, and then the lab's guide, while the owner administers the
 * machine. The member's laptop is outside the guest.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { bundleCommand } from "../../packages/provision/src/checkout.ts";
import { ensureGeth } from "../../packages/provision/src/geth.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { until } from "../kit/until.ts";
import { guideLine, invitationIn } from "../lab/guide.ts";
import { Lan } from "../lab/lan.ts";
import { stepsOf } from "../lab/steps.ts";
import { tryLocalMarket } from "./desktop.ts";
import { prepareGuestClusters } from "./disk.ts";
import { Guest } from "./guest.ts";

/** Those of `dekuper up`. The lab has only busybox. */
const images = ["busybox", "torch", "dekuper"] as const;
await enterNewNetwork(async () => {
  await bundleCommand(undefined);
  await Promise.all([prepareGuestClusters(images), ensureGeth()]);
});

const TASK = {
  name: "train",
  image: "busybox",
  command: "exec sh train.sh",
  inputs: ["train.sh"],
  resources: { cpu: 1, memory: "256Mi", storage: "256Mi", duration: "2h" },
};

const weightsAfter = (step: number): string =>
  step === 0
    ? ""
    : createHash("sha256")
        .update(`${weightsAfter(step - 1)} ${step}`)
        .digest("hex");

it("a machine with Debian 13", { timeout: 3_600_000 }, async (t) => {
  await using lan = new Lan();
  await using guest = await Guest.start({ debian: 13, kernel: "fast", images });
  const member = await lan.machine("laptop");
  await guest.read("fallocate -l 1G /swap && chmod 600 /swap && mkswap /swap && swapon /swap");
  await guest.read("ufw allow 22/tcp && ufw --force enable && systemctl start docker");
  assert.match(await guest.read("iptables -S"), /-P INPUT DROP.*-P FORWARD DROP.*DOCKER-USER/s);
  await tryLocalMarket(t, guest);

  const step = stepsOf(t, () => guest.read("journalctl --no-pager --lines=150 --unit='dekuper-*'"));
  /** Types a line of the guide as the owner, with more words in place of an invitation, and then the line that it prints for the firewall, if any. */
  const type = async (words: string, more = ""): Promise<string> => {
    const said = await guest.run("owner", `${guideLine(words).replace(" INVITATION", "")} ${more}`);
    const [opening] = /sudo ufw allow [\d,]+\/tcp/.exec(said) ?? [];
    if (opening !== undefined) await guest.run("owner", opening);
    return said;
  };
  const slowly = { intervalMs: 5_000, timeoutMs: 1_200_000 };
  const training = async () => (await guest.read("pgrep -f '^sh train.sh' || true")) || undefined;
  /** Reads the log on the machine, so that no supervisor starts. */
  const untilLogged = (text: string) =>
    until(
      text,
      () =>
        guest.read(`grep -rlaF '${text}' /var/lib/dekuper/node/cluster/kubelet/pods/*/volumes/*/tmp || true`),
      slowly,
    );
  const block = async (tag: string): Promise<{ number: string; hash: string }> => {
    const call = JSON.stringify({
      jsonrpc: "2.0",
      id: 1,
      method: "eth_getBlockByNumber",
      params: [tag, false],
    });
    const ask = `curl -fk --noproxy '*' --retry 100 --retry-all-errors --retry-delay 3 --json '${call}' https://gpu1.example.org:4443/rpc`;
    const { number, hash } = JSON.parse(await member.start(ask).output()).result;
    return { number, hash };
  };

  await step("founds and joins a lab, with the lines that open its ports", async () => {
    const created = await type("market create", "--images busybox,agent --no-app");
    assert.match(created, /firewall closes TCP port 4443/);
    assert.match(
      await type("node join", invitationIn(created)),
      /takes orders.*ufw allow 4001,4002,4003,4004\/tcp/,
    );
    assert.match(await guest.read("dekuper node status"), /isolation +user-namespace/);
    assert.equal(await guest.read("cat /proc/$(pgrep '^pas(st|ta)')/attr/current"), "pasta (enforce)");
    await member.run(
      guideLine("market join").replace("INVITATION", invitationIn(await type("market invite --name"))),
    );
  });

  const inhibitors = () => guest.read("systemd-inhibit --list --no-legend");
  await step("does not suspend during a member's run, and accounts for it", async () => {
    assert.doesNotMatch(await inhibitors(), /Dekuper/);
    cpSync(new URL("train.sh", import.meta.url), join(member.home, "project/train.sh"));
    writeFileSync(join(member.home, "project/task.yaml"), JSON.stringify(TASK));
    await member.run("dekuper run task.yaml --yes --wait --to result --detach");
    await untilLogged("waiting at step 20");
    assert.match(await inhibitors(), /Dekuper .* sleep .* block/);
    assert.match(await guest.read("systemctl status --full dekuper.slice"), /node serve/);
    assert.match(await guest.read("systemctl status --full dekuper.slice"), /train\.sh/);
  });

  await step("keeps the run's process when its units restart", async () => {
    await member.cutPower();
    const before = await training();
    await guest.read("systemctl restart dekuper-node dekuper-market-lab");
    await until("the daemon", () => guest.read("curl -s 127.0.0.1:9464/status || true"), slowly);
    assert.equal(await training(), before ?? assert.fail());
  });

  await step("lets the run save at a reboot, and restarts it while the member's laptop is off", async () => {
    await guest.reboot();
    await untilLogged("began after step 20");
    await untilLogged("waiting at step 35");
  });

  await step("loses no transaction in a power cut, and resumes the run from its last snapshot", async () => {
    await member.boot();
    await until(
      "the snapshot",
      async () => /snapshot .* committed/.test(await member.run("dekuper show")),
      slowly,
    );
    await type("market issue");
    const head = await block("latest");
    await guest.cutPower();
    await guest.boot();
    assert.deepEqual(await block(head.number), head);
    // A supervisor would give up a node that takes this long to start.
    await until("the daemon", () => guest.read("curl -sf 127.0.0.1:9464/readyz || true"), slowly);
    assert.match(await member.run("dekuper attach"), /began after step 30/);
    assert.equal(
      readFileSync(join(member.home, "project/result/output/weights.txt"), "utf8"),
      weightsAfter(40),
    );
    await until("the end of the inhibitor", async () => !/Dekuper/.test(await inhibitors()), slowly);
  });

  await step("has the credits that were issued before the power cut, and leaves the lab", async () => {
    await until(
      "the last payment",
      async () => BigInt((await member.json("account show")).prepaid) === 0n,
      slowly,
    );
    const { members, nodes } = JSON.parse(await guest.read("dekuper market members --json"));
    assert.equal(BigInt(members[0].balance) + BigInt(nodes[0].earned), 150_000_000n);
    await type("node leave");
    const units = await guest.read(
      "systemctl list-units --state=loaded --no-legend --plain 'dekuper-*' | cut -d' ' -f1",
    );
    assert.equal(units, "dekuper-market-lab.service");
  });
});
