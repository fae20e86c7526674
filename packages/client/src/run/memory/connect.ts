/** The SDK's entry point for web pages. */

import { parseTaskFile, type TaskFile } from "@dekuper/protocol";
import { readKeyFile } from "../../account/key-file.ts";
import { createMarket } from "../../chain/market.ts";
import { parseNetwork, parseNetworkText, walletClientOf } from "../../chain/network-client.ts";
import { loadPickedTask } from "../../lease/order/picked-task.ts";
import type { SpendingKey } from "../../model/keys.ts";
import type { PickedFile } from "../../task/inputs/picked-folder.ts";
import { type ConnectionOptions, createLinks } from "../../transport/connections.ts";
import type { Signer } from "../../transport/signer.ts";
import { Dekuper } from "../dekuper.ts";
import type { Proposal } from "../proposal.ts";
import type { RunHandle } from "../run-handle.ts";
import type { RunOptions, Submission } from "../submission.ts";
import { memoryHost } from "./host.ts";

interface BrowserConnectOptions extends Pick<ConnectionOptions, "webRtc"> {
  /** The content of a network file, as text or parsed. */
  readonly network: unknown;
  /** The RPC URLs for the controllers of managed runs. Set this if those of `network` are private. */
  readonly publicRpcUrls?: readonly string[] | undefined;
  /** The spending key, or the text of its file. */
  readonly key: SpendingKey | string;
}

interface BrowserTaskOptions extends RunOptions {
  /** The files next to the task file. Pass a whole folder through `choosePicked` first. */
  readonly files?: readonly PickedFile[] | undefined;
  /** The paths that `choosePicked` has excluded. The launch stops if the code reads one. */
  readonly leftOut?: readonly string[] | undefined;
  /** Values for the variables that the task's `env` lists without a value. */
  readonly env?: Readonly<Record<string, string>> | undefined;
}

/**
 * Opens an account from a web page. It sends nothing yet.
 *
 * Records stay in memory. After a reload, `list` and `attach` find the runs on the chain and can follow, stop and download them, but
 * cannot replace a lost provider.
 *
 * @example
 * const dekuper = await connect({ network: await (await fetch("/network.json")).json(), key });
 */
export async function connect({
  network: content,
  publicRpcUrls,
  key,
  webRtc,
}: BrowserConnectOptions): Promise<BrowserDekuper> {
  const parsed =
    typeof content === "string" ? parseNetworkText(content, "network") : parseNetwork(content, "network");
  const network = publicRpcUrls === undefined ? parsed : { ...parsed, publicRpcUrls };
  const signerOf = (key: SpendingKey): Signer => {
    const market = createMarket({ network, wallet: walletClientOf(network, key.account) });
    return {
      key,
      market,
      links: createLinks({ network, key, directory: market.directory, ...(webRtc && { webRtc }) }),
    };
  };
  const cached = new Map<string, string>();
  return new BrowserDekuper(memoryHost(), [signerOf(typeof key === "string" ? readKeyFile(key) : key)], {
    signerOf,
    store: {
      load: async (name) => cached.get(name),
      save: async (name, text) => void cached.set(name, text),
    },
  });
}

/**
 * An account whose runs this page supervises. A task is the text of a task file, or the `file` that `inferTask` returns.
 *
 * @example
 * const run = await dekuper.run(yaml, { files: [{ path: "train.py", blob }] });
 */
export class BrowserDekuper extends Dekuper {
  /** Returns the providers and the price that a task would get, without ordering it. */
  async plan(task: string | TaskFile, options: BrowserTaskOptions = {}): Promise<Proposal> {
    return this.propose(submissionOf(task, options), options);
  }

  /** Launches a task, and returns once it has a provider. */
  async run(task: string | TaskFile, options: BrowserTaskOptions = {}): Promise<RunHandle> {
    return this.start(submissionOf(task, options), options);
  }
}

function submissionOf(
  task: string | TaskFile,
  { files = [], leftOut, env, trust, signal }: BrowserTaskOptions,
): Submission {
  const file = typeof task === "string" ? parseTaskFile(task) : task;
  return {
    origin: { project: file.name },
    load: (access, salt) => loadPickedTask({ ...access, file, files, leftOut, env, trust, salt, signal }),
  };
}
