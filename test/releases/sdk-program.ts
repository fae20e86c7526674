/**
 * A user's program, written for the SDK of release 0.1.0: `node program.ts TASK_FILE KEY`. It runs beside the packages of
 * any version, so it must use nothing newer. It prints what it saw as JSON.
 */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  createMarket,
  fetchCheckpoint,
  fetchRun,
  findOffers,
  memorySink,
  parseNetwork,
  placeOf,
  spendingKeyOf,
  startRun,
  stopRun,
  walletClientOf,
  watchRun,
} from "@dekuper/client";
import { createNodeLinks, loadTask, runFolder } from "@dekuper/client/node";

const [path = "", privateKey] = process.argv.slice(2);
const networkFile = join(process.env.DEKUPER_STATE ?? "", "network.json");
const network = parseNetwork(JSON.parse(await readFile(networkFile, "utf8")));
const key = spendingKeyOf(privateKey as `0x${string}`);
const market = createMarket({ network, wallet: walletClientOf(network, key.account) });
const links = createNodeLinks({ network, key, directory: market.directory });
const text = (bytes: Uint8Array | undefined): string => new TextDecoder().decode(bytes);

const task = await loadTask({ path, network, token: await market.token(), key, env: process.env });
const { offers, declined } = await findOffers({ market, links, task });
if (offers.length === 0) throw new Error(declined.map(({ words }) => words).join("\n"));
const run = await startRun({ market, links, key, store: runFolder("runs"), task, offers });

let [log, hasCheckpoint] = ["", false];
for await (const event of watchRun({ market, links, key, run })) {
  if (event.kind === "log") log += text(event.bytes);
  if (event.kind === "status") hasCheckpoint = event.status.checkpoint !== undefined;
  if (event.kind === "over") throw new Error(event.words);
  if (hasCheckpoint && log.endsWith("\n")) break;
}

const { node, ...worker } = placeOf(run, 0, 1);
const session = await links.shell(node, { ...worker, command: ["sh", "-c", 'echo "$TOKEN"'] });
let shell = "";
for await (const piece of session.pieces()) {
  if ("exitCode" in piece) break;
  shell += text(piece.bytes);
}
session.close();
const { memoryBytes = 0 } = await links.ask(node, "stats", worker);
const [checkpoint, output] = [memorySink(), memorySink()];
await fetchCheckpoint({ links, key, run, sink: checkpoint });

const nodes = (await market.nodes()).length;
while (links.presence().size < nodes) await sleep(200);
const heard = [...links.presence().keys()].sort();

await stopRun({ market, links, run });
const { statement } = await fetchRun({ market, links, key, run, sink: output });
await links.stop();
console.log(
  JSON.stringify({
    node,
    log,
    shell,
    usesMemory: memoryBytes > 0,
    checkpoint: text(checkpoint.files.get("step")),
    heard,
    outcome: statement.outcome,
    output: text(output.files.get("answer")),
  }),
);
