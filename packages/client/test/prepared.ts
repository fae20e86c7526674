import { join } from "node:path";
import { loadTask } from "@dekuper/client/node";
import { parseTaskFile } from "@dekuper/protocol";
import { scratchFolder, writeFiles } from "../../protocol/test/scratch.ts";
import { newSpendingKey } from "../src/model/keys.ts";
import { type PreparedTask, prepareTask } from "../src/task/task.ts";
import { aNetwork } from "./builders.ts";
import { folderOf } from "./bundle-builder.ts";

type Texts = Readonly<Record<string, string>>;

const settings = { network: aNetwork(), token: { symbol: "USDC", decimals: 6 }, key: newSpendingKey() };
const HEAD = "template: batch\nduration: 1m\n";
const folder = scratchFolder();

/** Prepares a task with these fields, an image and a time limit. */
export async function prepared(
  fields: string,
  more: { env?: Texts; inputs?: Texts } = {},
): Promise<PreparedTask> {
  const file = parseTaskFile(`${HEAD}${fields}\n`);
  return prepareTask({ ...settings, file, env: more.env, inputs: folderOf(more.inputs ?? {}) });
}

/** Loads a task whose `envFile` has this content. */
export function withEnvFile(
  content: string | Uint8Array,
  env: Texts = {},
  fields = "",
): Promise<PreparedTask> {
  writeFiles(folder, { "task.yaml": `${HEAD}command: ls\nenvFile: .env\n${fields}\n`, ".env": content });
  const access = { typed: { variables: Object.keys(env) } };
  return loadTask({ ...settings, path: join(folder, "task.yaml"), env, access });
}

export const kindsOf = ({ warnings = [] }: PreparedTask): string[] => warnings.map(({ kind }) => kind);
