import { mkdirSync, realpathSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { scratchFolder, writeFiles } from "../../../../protocol/test/scratch.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import type { AccessOptions } from "../../../src/node/access/gate.ts";
import { loadTask } from "../../../src/node/task-file.ts";
import type { PreparedTask } from "../../../src/task/task.ts";
import { aNetwork } from "../../builders.ts";

type Texts = Readonly<Record<string, string>>;

/** A folder with these files, whose `clone` is a repository. The user's state and settings lie beside it. */
export function aHome(files: Parameters<typeof writeFiles>[1] = {}, links: Texts = {}) {
  const home = realpathSync(scratchFolder({ "clone/.git/HEAD": "", "clone/train.py": "", ...files }));
  for (const [path, target] of Object.entries(links)) {
    mkdirSync(dirname(join(home, path)), { recursive: true });
    symlinkSync(join(home, target), join(home, path));
  }
  const settings = { network: aNetwork(), token: { symbol: "USDC", decimals: 6 }, key: newSpendingKey() };
  const env = { DEKUPER_STATE: join(home, "state"), XDG_CONFIG_HOME: join(home, ".config") };
  const refusals: string[] = [];
  /** Loads a task with these fields. */
  function load(fields: string, shell: Texts = {}, access: AccessOptions = {}, path = "clone/task.yaml") {
    writeFiles(home, { [path]: `template: batch\nduration: 1m\ncommand: ls\n${fields}\n` });
    return loadTask({
      ...settings,
      path: join(home, path),
      env: { ...env, ...shell },
      access,
    });
  }
  return {
    home,
    settings,
    env,
    refusals,
    load,
    /** Loads a task as a plan does, and adds the error of a launch to `refusals`. */
    plan: (fields: string, shell: Texts = {}, path?: string): Promise<PreparedTask> =>
      load(fields, shell, { onRefusal: ({ message }) => refusals.push(message) }, path),
    /** Returns a line for each item of a task, such as `path ~/data: none`. */
    listed: ({ access = [] }: PreparedTask): string[] =>
      access.map(({ kind, source, grant }) => `${kind} ${source.replace(home, "~")}: ${grant}`),
  };
}
