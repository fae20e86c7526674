import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { it } from "node:test";
import { envelopeOf } from "@dekuper/protocol";
import { parse } from "yaml";
import { freePort } from "../../devnet/market/src/ports.ts";
import { chain } from "../../oracle/test/life/chain.ts";
import { startConsumer } from "../../oracle/test/life/consumer.ts";
import { startOracle } from "../../oracle/test/life/running-oracle.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { root } from "../lib/run-suite.ts";
import { installPrometheus } from "./programs.ts";

const files = join(root, "deploy", "chart", "files");
const exprsOf = (groups: readonly Record<string, { expr: string }[]>[], key: string) =>
  groups.flatMap((group) => group[key] ?? []).map(({ expr }) => expr.replaceAll("$node", ".*"));
const ofAlerts = exprsOf(parse(readFileSync(join(files, "alerts.yaml"), "utf8")).groups, "rules");
const ofPanels = exprsOf(JSON.parse(readFileSync(join(files, "dashboard.json"), "utf8")).panels, "targets");

/** Two GPUs as NVIDIA's exporter reports them. The first has fallen off the bus, and a program has crashed on the second. */
const DCGM = [79, 13]
  .flatMap((xid, gpu) =>
    Object.entries({
      XID_ERRORS: xid,
      GPU_UTIL: 97,
      ROW_REMAP_FAILURE: 0,
      UNCORRECTABLE_REMAPPED_ROWS: 0,
    }).map(
      ([name, value]) => `DCGM_FI_DEV_${name}{gpu="${gpu}",Hostname="box",namespace="dkp-1234-0"} ${value}\n`,
    ),
  )
  .join("");

it("Prometheus finds the series of every alert and panel at a running daemon, and alerts fire", async (t) => {
  const [prometheus, { oracle, node }, consumer] = [
    await installPrometheus(),
    await startOracle(t),
    await startConsumer(t),
  ];
  const exporter = createServer((_, response) => response.setHeader("content-type", "text/plain").end(DCGM));
  await once(exporter.listen(0, "127.0.0.1"), "listening");
  t.after(() => exporter.close());
  const targets = [new URL(oracle.url).host, `127.0.0.1:${(exporter.address() as AddressInfo).port}`];
  const config = {
    global: { scrape_interval: "2s", evaluation_interval: "1s" },
    rule_files: [join(files, "alerts.yaml")],
    scrape_configs: [{ job_name: "all", static_configs: [{ targets }] }],
  };
  const cwd = scratchFolder({ "prometheus.yml": JSON.stringify(config) });
  const address = `127.0.0.1:${await freePort()}`;
  const flags = [
    "--config.file=prometheus.yml",
    "--storage.tsdb.path=data",
    `--web.listen-address=${address}`,
  ];
  const server = new Program(prometheus, flags, { cwd });
  t.after(() => server.child.kill("SIGKILL"));
  await server.until(/Server is ready/);
  const query = async (expr: string): Promise<{ metric: Record<string, string> }[]> => {
    const answer = await fetch(`http://${address}/api/v1/query?query=${encodeURIComponent(expr)}`);
    assert.equal(answer.status, 200, expr);
    return ((await answer.json()) as { data: { result: [] } }).data.result;
  };
  const alerts = async () =>
    (await query("ALERTS"))
      .map(({ metric }) => `${metric.alertname} ${metric.reason ?? metric.gpu ?? ""} ${metric.alertstate}`)
      .sort();

  const { spec } = await consumer.task({ resources: { gpu: 9, duration: "1h" } });
  await consumer.links.ask(node, "offer", { envelope: envelopeOf(spec) });
  const series = ofAlerts.flatMap(
    (expr) => expr.match(/\b(dekuper_\w+|DCGM_\w+|up\b)(\{[^}]*\})?/g) ?? assert.fail(expr),
  );
  for (const expr of [...series, ...ofPanels]) await until(expr, async () => (await query(expr)).length > 0);
  await until("only the GPU's fault", async () => (await alerts()).join() === "DekuperGpuFault 0 firing");

  await chain.control.setBalance({ address: node, value: 0n });
  await until("alerts for the gas", async () => (await alerts()).length === 3);
  assert.deepEqual(await alerts(), [
    "DekuperGasLow  firing",
    "DekuperGpuFault 0 firing",
    "DekuperNotSelling no-gas pending",
  ]);
  await oracle.stop();
  await until("an alert for the daemon", async () => (await alerts()).includes("DekuperNodeDown  pending"));
});
