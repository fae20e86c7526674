import { globSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import type { PickedFile } from "@dekuper/client";
import { newSpendingKey } from "../../packages/client/src/model/keys.ts";
import type { PreparedTask } from "../../packages/client/src/task/task.ts";
import { aNetwork } from "../../packages/client/test/builders.ts";
import { withPickedFiles } from "../features/draft/add-files.ts";
import type { Draft } from "../features/draft/draft.ts";
import { withInferredSettings } from "../features/draft/inferred.ts";
import { loadDraft } from "../features/draft/load.ts";
import { pickedItemsFromFiles } from "../features/draft/picked.ts";

export const digest = `sha256:${"7".repeat(64)}`;
export const network = {
  ...aNetwork(),
  images: { torch: `example.org/torch@${digest}`, busybox: `example.org/busybox@${digest}` },
};
export const key = newSpendingKey();
export const token = { symbol: "dUSD", decimals: 6 };
export const salt = `0x${"5".repeat(64)}` as const;
const market = {
  network,
  token: async () => token,
  nodes: async () => [{ address: key.account.address, offer: { name: "Halle" } }],
};

/** Loads a draft as the app does. `answer` is that of each node. */
export const inApp = (draft: Draft, answer: object = { digest }): Promise<PreparedTask> =>
  loadDraft({ key, market, links: { isSilent: () => false, ask: async () => answer } } as never, draft, {
    salt,
  });

export const picked = (files: Record<string, string>): PickedFile[] =>
  Object.entries(files).map(([path, text]) => ({ path, blob: new Blob([text]) }));

/** Returns a folder's files as a browser lists them, under the name `project`. */
export const filesIn = (folder: string): PickedFile[] =>
  globSync(["**", "**/.*", ".git/*"], { cwd: folder, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .map((path) => ({ path: `project/${relative(folder, path)}`, blob: new Blob([readFileSync(path)]) }));

export const withFiles = async (draft: Draft, files: readonly PickedFile[]): Promise<Draft> =>
  withInferredSettings(await withPickedFiles(draft, pickedItemsFromFiles(files)));
