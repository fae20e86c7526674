/** The lab's guide on one machine with systemd and ufw, while its owner administers it. The member's laptop is outside the guest. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { defaultCacheDir, prepareCluster } from "@dekuper/kubernetes";
import { buildDapp } from "../../packages/provision/src/app.ts";
import { bundleCommand } from "../../packages/provision/src/checkout.ts";
import { ensureGeth } from "../../packages/provision/src/geth.ts";
import { noProgress } from "../../packages/provision/src/progress.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { until } from "../kit/until.ts";
import { guideLine, invitationIn } from "../lab/guide.ts";
import { Lan } from "../lab/lan.ts";
import { Guest } from "./guest.ts";

const images = ["busybox", "torch", "dekuper"] as const;
await enterNewNetwork(async () => {
  await bundleCommand(undefined);
  await Promise.all([
    prepareCluster({ cacheDir: defaultCacheDir(), images }),
    ensureGeth(),
    buildDapp(noProgress),
  ]);
});

const weightsAfter = (step: number): string =>
  step === 0
    ? ""
    : createHash("sha256")
        .update(`${weightsAfter(step - 1)} ${step}`)
        .digest("hex");

it("a lab on one machine", { timeout: 3_600_000 }, async (t) => {
  await using lan = new Lan();
  await using guest = await Guest.start({ debian: 13, kernel: "fast", images });
  const member = await lan.machine("laptop");
  await guest.read("ufw allow 22/tcp && ufw --force enable");

  const step = async (name: string, work: () => Promise<void>): Promise<void> => {
    let hasPassed = false;
    await t.test(name, async () => {
      await work();
      hasPassed = true;
    });
    if (!hasPassed) assert.fail(await guest.read("journalctl --no-pager --lines=150 --unit='dekuper-*'"));
  };
  /** Types a line of the guide as the owner, and then the line that it prints for the firewall, if any. */
  const type = async (words: string, invitation = ""): Promise<string> => {
    const said = await guest.run("owner", guideLine(words).replace("INVITATION", invitation));
    const [opening] = /sudo ufw allow [\d,]+\/tcp/.exec(said) ?? [];
    if (opening !== undefined) await guest.run("owner", opening);
    return said;
  };
  const slowly = { intervalMs: 5_000, timeoutMs: 1_200_000 };
  const training = async () => (await guest.read("pgrep -f '^\\S*python\\S* train.py' || true")) || undefined;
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

  await step("is founded and joined, with the lines that open its ports", async () => {
    const created = await type("market create");
    assert.match(created, /firewall closes TCP port 4443/);
    assert.match(
      await type("node join", invitationIn(created)),
      /takes orders.*ufw allow 4001,4002,4003,4004\/tcp/,
    );
    assert.match(await guest.read("dekuper node status"), /isolation +user-namespace/);
    await member.run(
      guideLine("market join").replace("INVITATION", invitationIn(await type("market invite --name"))),
    );
  });

  const inhibitors = () => guest.read("systemd-inhibit --list --no-legend");
  await step("does not suspend during a member's run, and accounts for it", async () => {
    assert.doesNotMatch(await inhibitors(), /Dekuper/);
    cpSync(new URL("train.py", import.meta.url), join(member.home, "project/train.py"));
    await member.run(
      guideLine("run").replace(" -- ", " --cpu 1 --memory 1Gi --storage 1Gi --to result --detach -- "),
    );
    await untilLogged("waiting at step 20");
    assert.match(await inhibitors(), /Dekuper .* sleep .* block/);
    assert.match(await guest.read("systemctl status --full dekuper.slice"), /node serve/);
    assert.match(await guest.read("systemctl status --full dekuper.slice"), /train\.py/);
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
    await untilLogged("began after step 30");
    await untilLogged("waiting at step 50");
  });

  await step(
    "ends the billing at a power-off, and the run's supervisor finishes it after the next boot",
    async () => {
      await using following = member.start("exec dekuper attach");
      await following.until(/waiting at step 50/);
      await guest.powerOff();
      await following.until(/drained/);
      await guest.boot();
      assert.match(await following.said(), /began after step 50/);
      assert.equal(
        readFileSync(join(member.home, "project/result/output/weights.txt"), "utf8"),
        weightsAfter(60),
      );
      await until("the end of the inhibitor", async () => !/Dekuper/.test(await inhibitors()), slowly);
    },
  );

  await step("has the credits that were issued before the power cut, and is left", async () => {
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
