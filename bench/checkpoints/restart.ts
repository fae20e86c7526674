import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { endingWithUs, runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { markdownTable, type Report, rounded } from "../report.ts";

const WORKERS = 8;
/** So low that two cores can encrypt for all workers. */
const MBIT = 16;

const PREPARE = fileURLToPath(new URL("../../devnet/light/src/prepare-main.ts", import.meta.url));
const MARKET = fileURLToPath(new URL("restart-main.ts", import.meta.url));

/** Restarts workers that all need the whole checkpoint, in a network namespace whose links have one rate. Needs root. */
export async function measureRestart(shardMiB = 32): Promise<Report> {
  await runCommand(process.execPath, [PREPARE]); // the namespace reaches no registry
  const settings = JSON.stringify({ workers: WORKERS, shardMiB, mbit: MBIT });
  const [program = "", ...args] = endingWithUs(["unshare", "--net", process.execPath, MARKET, settings]);
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"] });
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, "exit")]);
  if (code !== 0) throw new Error("The restart could not be measured.");
  const { seconds, storeBytes } = JSON.parse(output) as Record<"seconds" | "storeBytes", number>;
  const bytes = WORKERS * shardMiB * 2 ** 20;
  const linkSeconds = rounded((8 * bytes) / (MBIT * 1e6));
  const [ratio, storeCopies] = [rounded(seconds / linkSeconds), rounded(storeBytes / bytes)];
  const table = markdownTable(
    ["pause, s", "one checkpoint over one link, s", "ratio", "checkpoints sent by the node"],
    [[seconds, linkSeconds, ratio, storeCopies]],
  );
  const method = `${WORKERS} workers save ${shardMiB} MiB each, and one fails. The pause lasts until all restart with the whole checkpoint. Each pod's link and the node's are limited to ${MBIT} Mbit/s, from which the baseline is calculated.`;
  return {
    figures: { restart: { ratio, seconds, linkSeconds, storeBytes, storeCopies } },
    section: { title: "Restarting several workers", table, method },
  };
}
