/** A provider, a consumer and the app on https behind real NAT, in network namespaces without a way out. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { sized } from "../kit/sizes.ts";
import { until } from "../kit/until.ts";
import { type Daemon, makeResult, openNatMarket, peaksDuring, residentMiBOf } from "./nat/nat-market.ts";
import { openOffice } from "./nat/office.ts";
import { PUBLIC_HOST } from "./nat/routers.ts";

/** The result's size. A relay carries 64 MiB without being asked to. */
const MIB = sized(88, 1024);

const folder = scratchFolder();
const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const market = await openNatMarket(stack, folder);

const sumOf = (path: string) =>
  execFileSync("sha256sum", [join(folder, path)], { encoding: "utf8" }).slice(0, 64);
const plan = () => market.atBox("plan", "large.yaml").said();

describe("a node without an open port", { timeout: 2_400_000 }, () => {
  let hub: Daemon;
  let box: Daemon;
  let sum: string;

  /** Fetches the result. No process may grow by half of its full size. */
  async function fetchLarge(t: { diagnostic(text: string): void }, to: string): Promise<void> {
    const before = [residentMiBOf(hub.command), residentMiBOf(box.command), 100];
    const fetch = market.consumer("fetch", "large", "--to", to);
    const peaks = await peaksDuring(fetch.said(), [hub.command, box.command, fetch]);
    t.diagnostic(`MiB at hub, box and client: ${before} before, ${peaks} at most`);
    for (const [at, peak] of peaks.entries())
      assert.ok(peak - (before[at] ?? 0) < 512, `${before}, then ${peaks}`);
    assert.equal(sumOf(`${to}/output/model`), sum);
    rmSync(join(folder, to), { recursive: true });
  }

  it("says that nobody can reach it, until a node with an open port joins", async () => {
    box = await market.start("box", {});
    assert.match(await market.owner("box", "status").said(), /reached only from its own network/);
    hub = await market.start("hub", {});
    box = await market.start("box", {}, ({ relays }) => relays?.[0] === hub.address);
    assert.match(await market.owner("box", "status").said(), /reached through the relays at 0x/);
    assert.match(await market.owner("hub", "status").said(), /reached at /);
  });

  it("sells through a relay: an order, inputs, the log, a shell and a small result", async () => {
    await market.home.setNat("symmetric");
    mkdirSync(join(folder, "data"));
    writeFileSync(join(folder, "data", "word"), "relayed");
    const command = "cat data/word; until [ -e /output/done ]; do sleep 1; done";
    const task = {
      name: "small",
      image: "busybox",
      command,
      inputs: [{ from: "data" }],
      resources: { memory: "64Mi", storage: "64Mi", duration: "20m" },
    };
    writeFileSync(join(folder, "small.yaml"), JSON.stringify(task));
    const run = market.atBox("run", "small.yaml", "--yes", "--to", "small");
    await run.until(/^relayed/m);
    assert.match(
      await market.consumer("shell", "small", "--", "sh", "-c", "echo $((6 * 7)) | tee /output/done").said(),
      /42/,
    );
    assert.match(
      await run.said(),
      /Files will be slow: box has no open port, so they pass through another node, which now allows you 6\d/,
    );
  });

  it("keeps a large result while its relay offers no files, and says why", async () => {
    const text = await makeResult(market, "large", MIB).said(1);
    assert.match(text, /its relays carry no more files for you now.*Results wait at the provider/);
    [, sum = ""] = /([0-9a-f]{64}) \/output\/model/.exec(text) ?? assert.fail(text);
  });

  it("hands that result over through a relay that offers it, within the owner's limit", async (t) => {
    hub = await market.start("hub", { relay: { filesPerDay: sized("100Mi", "1300Mi") } });
    assert.match(
      await until("the box is back at its relay", () => plan().catch(() => "")),
      sized(/allows you 1\d\d/, /allows you 1\.3 ?Gi?B/),
    );
    await fetchLarge(t, "relayed");
    assert.match(await market.consumer("fetch", "large", "--to", "again").said(1), /carry no more files/);
  });

  it("hands that result over by WebRTC through two routers, and takes inputs that way", async (t) => {
    await market.home.setNat("cone");
    assert.match(await plan(), /Files will be slow: box has no open port, so they go by WebRTC\./);
    await fetchLarge(t, "punched");
    execFileSync("sh", ["-c", `head -c ${sized(72, 128)}M /dev/urandom > data/word`], { cwd: folder });
    const task = {
      name: "up",
      image: "busybox",
      command: "sha256sum data/word",
      inputs: [{ from: "data" }],
      resources: { memory: "64Mi", storage: "512Mi", duration: "20m" },
    };
    writeFileSync(join(folder, "up.yaml"), JSON.stringify(task));
    assert.ok((await market.atBox("run", "up.yaml", "--yes").said()).includes(sumOf("data/word")));
  });

  it("opens its router's ports by UPnP, and then needs no relay", async (t) => {
    await market.home.setNat("symmetric");
    await market.home.startUpnp(folder);
    const open = `/ip4/${market.home.publicAddress}/tcp/4001`;
    box = await market.start(
      "box",
      { upnp: true },
      ({ addresses, relays }) => addresses[0] === open && relays === undefined,
    );
    await market.stop("hub");
    assert.doesNotMatch(await plan(), /slow/);
    await fetchLarge(t, "mapped");
  });
});

it("a page on a plain https host, with the strictest RPC, runs a task", { timeout: 1_800_000 }, async (t) => {
  await market.stop("box");
  await market.home.setNat("cone");
  const { runInPage, tls } = await openOffice(t, market);
  const rates = { vCpuHour: 0.1 };
  const announce = [`/ip4/${PUBLIC_HOST}/tcp/4001`, `/ip4/${PUBLIC_HOST}/tcp/4002/ws`];

  await t.test(
    "by WebRTC Direct, at a node with the chart's settings, whose address outlasts a restart",
    async () => {
      const offerOf = async () => {
        const { address } = await market.start(
          "hub",
          { rates, announce },
          (offer) => offer.rates.vCpuHour === 100_000n,
        );
        return (await market.chain.deployer.market.node(address)).offer?.addresses;
      };
      const first = await offerOf();
      assert.match(first?.[2] ?? "", /^\/ip4\/11\.0\.0\.1\/udp\/4001\/webrtc-direct\/certhash\/uEi/);
      assert.deepEqual(await offerOf(), first);
      assert.deepEqual(await runInPage("hub"), []);
    },
  );

  await t.test("at a node without an open port, through such a relay", async () => {
    await market.start("box", {}, ({ relays }) => relays !== undefined);
    assert.deepEqual(await runInPage("box"), []);
    await market.stop("box");
  });

  await t.test("by wss, at a node with a certificate", async () => {
    const listen = ["/ip4/0.0.0.0/tcp/4001", "/ip4/0.0.0.0/tcp/4002/ws"];
    await market.start(
      "hub",
      { rates, announce, listen, tls },
      ({ addresses }) => addresses[0]?.endsWith("/tls/ws") === true,
    );
    assert.deepEqual(await runInPage("hub"), [`wss://${PUBLIC_HOST}:4002/`]);
  });
});
