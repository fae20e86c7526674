/** Releases up to 0.2.0 stored only the path of a run's task file, and a copy of its inputs. */
import { dirname } from "node:path";
import type { Hex } from "viem";
import type { HostFiles } from "../../run/host.ts";
import type { Env } from "../bucket/address.ts";
import { readInputsCopy } from "../inputs-copy.ts";
import { loadTask, readTaskFile } from "../task-file.ts";
import { folderProjectOf } from "./folder-project.ts";

interface Machine {
  readonly env: Env;
  readonly memoFolder: string;
  /** Returns the folder with the copy of a run's inputs. */
  inputsAt(id: Hex): string;
}

export function taskRebuilder({ env, memoFolder, inputsAt }: Machine): NonNullable<HostFiles["rebuildTask"]> {
  return async ({ run, origin: { file: path } }, runs, signal) => {
    if (run === undefined || path === undefined) return undefined;
    const { market, key } = runs;
    const { salt, duration, env: own } = run.spec;
    // The run keeps its own variables and time limit, which this process may not have been given.
    const read = await readTaskFile(path, { duration: `${duration}s` });
    const project = run.leases[0]?.volumes?.project ?? read.project ?? folderProjectOf(dirname(path));
    const file = { ...read, project };
    const from = { path, file, key, salt, runs, memoFolder, signal, env: { ...own, ...env } };
    const inputs = await readInputsCopy(inputsAt(run.taskId));
    // The run has these already. Anything else that the file asks for by now needs a grant.
    const access = {
      typed: {
        project: run.leases[0]?.volumes?.project ?? folderProjectOf(dirname(path)),
        variables: Object.keys(own),
      },
    };
    return loadTask({ ...from, access, inputs, network: market.network, token: await market.token() });
  };
}
