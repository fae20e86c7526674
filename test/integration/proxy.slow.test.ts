/** The command where a proxy is the only way out: in a pod, and in a company's network. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { LOCAL_MARKET } from "@dekuper/protocol";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { cliTaskSettings } from "../../packages/client/src/task/hiring-task.ts";
import { startWebhook } from "../../packages/client/test/webhook-server.ts";
import { TestMarket } from "../kit/market.ts";
import { root } from "../lib/run-suite.ts";
import { openOffice, PROXY } from "./office.ts";

const network = await TestMarket.open({ providers: 1, images: ["busybox", "dekuper"] });
after(() => network[Symbol.asyncDispose]());
const market = network.record.network;
const provider = network.provider(0);
const rpcPort = Number(new URL(market.rpcUrls[0] ?? "").port);

function portsOf({ nodeDir }: LocalProvider): Record<"tcp" | "parts" | "http", number> {
  const { listen, partsPort, httpPort } = JSON.parse(readFileSync(join(nodeDir, "node.yaml"), "utf8"));
  return { tcp: Number(listen[0].split("/")[4]), parts: partsPort, http: httpPort };
}

/** A script that sends 8 MB to the provider, and checks what comes back. */
const hiring = (more = {}, prepare = "") => `
  head -c 8000000 /dev/urandom > data
  echo '${JSON.stringify({
    ...{ name: "inner", template: "batch", inputs: ["data"], ...more },
    command: "echo the inner task run$((1 + 1)); cp /input/data /output/",
    resources: { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "10m" },
  })}' > task.yaml
  ${prepare}
  dekuper run task.yaml --yes --wait --to got
  cmp data got/output/data`;

describe("a task with the image `dekuper`", { concurrency: true }, () => {
  it("orders another task through its gateway, follows it, and fetches its result", async () => {
    const consumer = await network.consumer();
    const { privateKey } = await network.account();
    const { prelude, env, ...more } = cliTaskSettings(market, "/tmp/state");
    const script = `set -e; cd /tmp; ${prelude}; export DEKUPER_KEY=$SPENDING_KEY; ${hiring()}; echo same > /output/answer`;
    const run = await consumer.start({
      script,
      more: { ...more, env: { ...env, SPENDING_KEY: privateKey } },
      resources: { memory: "512Mi", storage: "256Mi" },
    });
    const { log, output } = await consumer.result(run);
    assert.equal(output.get("answer"), "same\n", log);
    assert.match(log, /the inner task run2/);
    assert.doesNotMatch(log, /dekuper: network:/);
  });

  it("reaches no other port of the market's machine, and none with `*` alone", async () => {
    const consumer = await network.consumer();
    const logOf = async (hosts: string[], port: number) => {
      const script = `printf 'CONNECT ${LOCAL_MARKET.host}:${port} HTTP/1.1\\r\\nHost: market\\r\\n\\r\\n' | (cat; sleep 12) | nc 127.0.0.1 29398`;
      return (await consumer.result(await consumer.start({ script, more: { network: hosts } }))).log;
    };
    const [named, ...others] = await Promise.all([
      logOf([LOCAL_MARKET.host], rpcPort),
      logOf([LOCAL_MARKET.host], portsOf(provider).http),
      logOf(["*"], rpcPort),
    ]);
    assert.match(named, /^HTTP\/1.1 200/m);
    for (const log of others) assert.match(log, /^HTTP\/1.1 (403|502)/m);
  });
});

describe("the command behind tinyproxy", () => {
  const { tcp, parts } = portsOf(provider);
  const settings = cliTaskSettings(market, "state");
  const begin = `${settings.prelude}
    dekuper() { ${process.execPath} ${join(root, "cli/bin/dekuper.mjs")} "$@"; }`;
  const envWith = async (proxy: string) => ({
    ...settings.env,
    ...{ https_proxy: proxy, http_proxy: proxy, no_proxy: "", NO_PROXY: "" },
    DEKUPER_KEY: (await network.account()).privateKey,
  });

  it("runs a task, moves its files over the chunk store's lines, and calls the webhook", async (t) => {
    const webhook = await startWebhook(t);
    const notify = webhook.url.replace("127.0.0.1", LOCAL_MARKET.host);
    using office = await openOffice(network.state.dir, [rpcPort, tcp, parts, Number(new URL(notify).port)]);
    const command = office.run(
      `${begin}; ${hiring({ notify }, "dekuper approve task.yaml --unattended").trim()}`,
      await envWith(`http://ada:secret@${PROXY}`),
    );
    await command.output();
    assert.match(command.stdout(), /the inner task run2/);
    assert.partialDeepStrictEqual(webhook.got, [{ event: "ended" }]);
    assert.ok((await office.tunnelsTo(parts)) > 1, "uploads and downloads have lines of their own");
  });

  it("names the proxy if it wants a login, refuses a node's port, or is not there", async () => {
    using office = await openOffice(network.state.dir, [rpcPort]);
    const said = async (proxy: string) => {
      const command = office.run(`${begin}; ${hiring().trim().replace("--wait", "")}`, await envWith(proxy));
      assert.notEqual(await command.ended, 0);
      return (command.stdout() + command.stderr()).replace(/\s+/g, " ");
    };
    assert.match(await said(PROXY), /The proxy 127.0.0.1:3128 wants a user name and password/);
    assert.match(await said("127.0.0.1:3129"), /The proxy 127.0.0.1:3129 does not answer/);
    const refused = await said(`ada:secret@${PROXY}`);
    assert.match(refused, new RegExp(`The proxy ${PROXY} refuses ${LOCAL_MARKET.host}:${tcp} \\(403`));
    assert.doesNotMatch(refused, /secret/);
  });
});
