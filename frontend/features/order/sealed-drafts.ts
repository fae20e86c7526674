import { type SpendingKey, taskKeyOf } from "@dekuper/client";
import { bytesToString, concatBytes, type Hex, sha256, stringToBytes } from "viem";
import type { Draft } from "../draft/draft.ts";
import { withoutSecrets } from "../draft/secrets.ts";
import type { Client } from "../market/client.ts";
import { browserStore } from "../storage/browser-store.ts";
import { type Order, readOrders } from "./orders.ts";

const sealed = browserStore<{ readonly text: Uint8Array; readonly files: Hex }>("drafts");
const fileSets = browserStore<Draft["files"]>("drafts");

const nameOf = (key: SpendingKey, value: unknown): Hex =>
  sha256(concatBytes([key.reveal(), stringToBytes(JSON.stringify(value))]));

/**
 * Stores the draft of an order, and returns its name. Its text and secrets are encrypted with the spending key, as they are at the
 * provider. Orders with the same files share one copy of them.
 */
export async function sealDraft(key: SpendingKey, draft: Draft): Promise<Hex> {
  const { yaml, secrets, sweep, duration, resume } = draft;
  const open = new Set(withoutSecrets(draft).files);
  const secretFiles = draft.files
    .filter((file) => !open.has(file))
    .map(async ({ path, blob }) => [path, [...new Uint8Array(await blob.arrayBuffer())]]);
  const text = {
    yaml,
    texts: draft.texts,
    secrets,
    sweep,
    duration,
    resume,
    files: await Promise.all(secretFiles),
  };
  const files = nameOf(
    key,
    [...open].map(({ path, blob }) => [path, blob.size, (blob as File).lastModified]),
  );
  const name = nameOf(key, [text, files]);
  if ((await fileSets.get(`files ${files}`)) === undefined) await fileSets.put(`files ${files}`, [...open]);
  await sealed.put(`sealed ${name}`, {
    text: (await taskKeyOf(key, name).seal(stringToBytes(JSON.stringify(text)))).bytes,
    files,
  });
  return name;
}

export async function unsealDraft(key: SpendingKey, name: Hex): Promise<Draft | undefined> {
  const record = await sealed.get(`sealed ${name}`);
  if (record === undefined) return undefined;
  const text: Omit<Draft, "files"> & { files: [string, number[]][] } = JSON.parse(
    bytesToString(await taskKeyOf(key, name).open(record.text)),
  );
  const secretFiles = text.files.map(([path, bytes]) => ({ path, blob: new Blob([Uint8Array.from(bytes)]) }));
  return { ...text, files: [...((await fileSets.get(`files ${record.files}`)) ?? []), ...secretFiles] };
}

/** Returns the order and the draft of a run, if this browser ordered it. */
export async function originOf(
  { key, market }: Client,
  taskId: Hex,
): Promise<{ order: Order; draft: Draft } | undefined> {
  const orders = await readOrders(key.account.address, market.network.deployment.taskRegistry);
  const order = orders.find((one) => one.taskId === taskId);
  const draft = order && (await unsealDraft(key, order.draft));
  return order && draft && { order, draft };
}
