import { existsSync } from "node:fs";
import { copyFile, link, mkdir, readdir, stat } from "node:fs/promises";
import { join, resolve } from "node:path";
import { DekuperError, formatBytes } from "@dekuper/protocol";
import type { Handler } from "../../../cli/src/plugin-api.ts";
import { GENESIS_FILE, Geth, readHead, requireDeployment } from "../chain/geth.ts";
import { exportChain } from "../chain/transfer.ts";
import { type BackupFacts, BLOCKS_FILE, pack, stagingFolder } from "./archive.ts";
import { findLab, LAB_FILES, type Lab, lockLabs, lockServer, pathIn } from "./lab-folder.ts";
import { readNewPassword } from "./password.ts";

const NOT_COPIED: readonly string[] = [LAB_FILES.chain, LAB_FILES.locks, LAB_FILES.service];
const UNFINISHED = /\.(draft|part|new)$/;

/** `dekuper market backup FILE`: works whether or not the server runs. */
export const backup: Handler<{ encrypt?: boolean }> = async (context, [typed = ""], { encrypt = true }) => {
  const { env, progress, signal } = context;
  const file = resolve(typed);
  const lab = await findLab(context);
  using _lock = await lockLabs(env);
  if (existsSync(file))
    throw new DekuperError("PATH_INVALID", `${file} exists already.`, {
      hint: "A backup replaces nothing. Give the name of a new file.",
    });
  const password = encrypt ? await readNewPassword(context) : undefined;
  using staging = stagingFolder(env);
  const createdAt = Math.floor(Date.now() / 1_000);
  progress.step("copying the lab");
  // The roster comes before the chain, so that it never calls something done that the blocks lack.
  for (const name of await readdir(lab.folder))
    if (!NOT_COPIED.includes(name))
      await copyTree(join(lab.folder, name), join(staging.path, name), name === LAB_FILES.images);
  const head = lab.isEmbedded ? await copyChain(lab, staging.path, signal) : undefined;
  progress.step("writing the backup");
  await pack(staging.path, file, { createdAt, head }, signal, password);
  const { size: bytes } = await stat(file);
  return {
    json: { name: lab.name, file, bytes, createdAt, block: head?.number ?? null, isEncrypted: encrypt },
    print: (out) => {
      out.paragraph(`Saved ${lab.name} in ${typed} (${formatBytes(bytes)}).`);
      out.warningParagraph(
        encrypt
          ? "Nobody can restore it without its password. Keep both on other machines, and apart."
          : "The file holds the founder's keys, unencrypted: whoever reads it controls the lab. Keep it private, and on another machine.",
      );
    },
  };
};

/** Files that never change are hard-linked where possible. */
async function copyTree(from: string, to: string, isImmutable: boolean): Promise<void> {
  if (UNFINISHED.test(from)) return;
  if (!(await stat(from)).isDirectory())
    return isImmutable ? link(from, to).catch(() => copyFile(from, to)) : copyFile(from, to);
  await mkdir(to, { mode: 0o700 });
  for (const name of await readdir(from)) await copyTree(join(from, name), join(to, name), isImmutable);
}

async function copyChain(
  { folder, network }: Lab,
  staging: string,
  signal: AbortSignal,
): Promise<BackupFacts["head"]> {
  const [from, to] = [pathIn(folder, "chain"), pathIn(staging, "chain")];
  await mkdir(to, { mode: 0o700 });
  await copyFile(join(from, GENESIS_FILE), join(to, GENESIS_FILE));
  await using cleanup = new AsyncDisposableStack();
  if (!(await readHead(from).catch(() => undefined))) {
    cleanup.use(await lockServer(folder));
    cleanup.use(await Geth.start(from, signal));
  }
  await requireDeployment(from, network.deployment);
  const { number, hash } = await exportChain(from, join(staging, BLOCKS_FILE), signal);
  return { number, hash };
}
