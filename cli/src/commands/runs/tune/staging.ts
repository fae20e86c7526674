/**
 * The task folders that `dekuper tune` uploads. A move or a replacement reads the rows again, so a folder stays for as long as
 * its command lives or a run of its data has not ended. Each is named `DATA-PID-RANDOM`.
 */
import { hash } from "node:crypto";
import { mkdir, mkdtemp, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { identify } from "../../../base/processes.ts";
import type { CommandContext } from "../../../context/context.ts";

const idOf = (taskPath: string): string => hash("sha256", taskPath).slice(0, 12);

async function rootOf(context: CommandContext): Promise<string> {
  const { folder, account } = await context.dekuper();
  return join(folder, "tune", account.signers[0].key.account.address);
}

export async function createStagingFolder(context: CommandContext, taskPath: string): Promise<string> {
  const root = await rootOf(context);
  await mkdir(root, { recursive: true, mode: 0o700 });
  return mkdtemp(join(root, `${idOf(taskPath)}-${process.pid}-`));
}

/** Deletes the folders that nothing needs any more. This process is done with the folder `own`. */
export async function clearStagingFolders(context: CommandContext, own?: string): Promise<void> {
  const root = await rootOf(context);
  // Look at the processes first: one that has ended can add no run.
  const unowned = (await readdir(root).catch(() => [])).filter(
    (name) => join(root, name) === own || identify(Number(name.split("-")[1])) === undefined,
  );
  if (unowned.length === 0) return;
  const runs = await (await context.dekuper()).local.list();
  const needed = runs.flatMap(({ phase, origin }) => (phase === "ended" ? [] : idOf(origin.file ?? "")));
  for (const name of unowned)
    if (!needed.some((id) => name.startsWith(id)))
      await rm(join(root, name), { recursive: true, force: true });
}
