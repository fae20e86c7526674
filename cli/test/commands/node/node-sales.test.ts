import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import { envelopeOf } from "@dekuper/protocol";
import { freePort } from "../../../../devnet/market/src/ports.ts";
import { Database } from "../../../../oracle/src/storage/journal/database.ts";
import { Ledger } from "../../../../oracle/src/storage/sales/ledger.ts";
import { salesTables } from "../../../../oracle/src/storage/sales/tables.ts";
import { aTaskSpec } from "../../../../oracle/test/task-spec.ts";
import { MarketFixture } from "../../market-fixture.ts";

const NOON = Date.parse("2026-02-01T12:00:00Z") / 1000;

/** Writes three hours of pay, and six requests. */
function recordSales(stateDir: string): void {
  const db = new Database(stateDir, salesTables);
  for (const [since, dollars, consumer, model] of [
    [NOON, 1, "0xa", "T4"],
    [NOON + 60, 8, "0xb", "H100"],
    [NOON + 86_400, 2, "0xa", "H100"],
  ] as const)
    db.run(
      "INSERT INTO payments VALUES ('0x1', 0, ?, ?, ?, ?, ?, ?, 1)",
      ...[since, since + 3_600, `${dollars * 1_000_000}`, `${dollars * 10_000}`, consumer, model],
    );
  const ledger = new Ledger({
    db,
    journal: { find: () => undefined },
    now: () => NOON * 1000,
    onError: assert.ifError,
  });
  const task = (gpus: number) => envelopeOf(aTaskSpec({}, { gpus }));
  ledger.hired(task(1));
  ledger.answered(task(2), undefined);
  ledger.answered(task(3), { reason: "too-long" });
  ledger.answered(task(4), { reason: "too-long" });
  ledger.answered(task(5), { reason: "gpu-model", needs: "80GB+", has: "T4 16GB" });
  ledger.answered(task(6), { reason: "unheard-of" });
  db.close();
}

describe("the reports on a node's sales", () => {
  const market = new MarketFixture();
  market.attach({ deposit: 0 });
  before(async () => {
    const settings = {
      ...{ network: "network.json", stateDir: ".", keystore: "node-key.json", httpPort: await freePort() },
      ...{ owner: `0x${"1".repeat(40)}`, provider: "Test", rates: { vCpuHour: 1 } },
      agentImage: `registry.example/agent@sha256:${"2".repeat(64)}`,
    };
    await market.write("node.yaml", JSON.stringify(settings));
    await market.write("node-key.json", JSON.stringify({ address: "2".repeat(40) }));
    recordSales(market.stateDir);
  });
  /** Returns the lines of a command's result, with single spaces. */
  const node = async (...args: string[]) => {
    const { code, stdout, stderr } = await market.run(["node", ...args, "--config", "node.yaml"]);
    assert.equal(code, 0, stderr);
    return stdout.trim().replace(/ +/g, " ").split(/\r?\n/);
  };

  it("are nothing but CSV with --csv, in full or by one column", async () => {
    assert.deepEqual(await node("earnings", "--csv"), [
      "day,model,consumer,gpu_seconds,earned,fee,token",
      "2026-02-01,T4,0xa,3600,0.99,0.01,dUSD",
      "2026-02-01,H100,0xb,3600,7.92,0.08,dUSD",
      "2026-02-02,H100,0xa,3600,1.98,0.02,dUSD",
    ]);
    assert.deepEqual(await node("earnings", "--csv", "--by", "consumer"), [
      "consumer,gpu_seconds,earned,fee,token",
      "0xa,7200,2.97,0.03,dUSD",
      "0xb,3600,7.92,0.08,dUSD",
    ]);
  });

  it("add up the pay by day, or by consumer with the best first", async () => {
    const rows = async (by: string) => (await node("earnings", "--by", by)).slice(1, 4);
    const all = "total 3.00 10.89 dUSD 0.11 dUSD";
    assert.deepEqual(await rows("day"), [
      "2026-02-01 2.00 8.91 dUSD 0.09 dUSD",
      "2026-02-02 1.00 1.98 dUSD 0.02 dUSD",
      all,
    ]);
    assert.deepEqual(await rows("consumer"), [
      "0xb 1.00 7.92 dUSD 0.08 dUSD",
      "0xa 2.00 2.97 dUSD 0.03 dUSD",
      all,
    ]);
    assert.match(
      (await market.run(["node", "earnings", "--by", "week"])).stderr,
      /expected day, model or consumer/,
    );
  });

  it("say why requests were lost, the most frequent reason first", async () => {
    const why = async (day: string) => (await node("why", "--from", day, "--to", day)).join(" ");
    assert.match(
      await why("2026-02-01"),
      /Took 1 of 6 requests; 2 needed longer than `maxDuration`, 1 needed more GPU memory, 1 did not order at your price, 1 got the refusal unheard-of\./,
    );
    assert.match(await why("2026-02-02"), /Nobody has asked this node for a price\./);
  });
});
