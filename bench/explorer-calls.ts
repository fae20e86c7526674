import type { Network } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { launchBrowser } from "../frontend/test/browser.ts";
import { serveDapp } from "../frontend/test/dapp-server.ts";
import { countPageCalls } from "../frontend/test/explorer-pages.ts";

const PAGES = ["network", "task", "node", "account"] as const;

/** For each page of the explorer, its calls for state, and those for history that follow them. */
export type ExplorerCalls = Record<`${(typeof PAGES)[number]}${"Page" | "History"}`, number>;

export const EXPLORER_ROWS: Readonly<Record<string, string>> = Object.fromEntries(
  PAGES.flatMap((page) => [
    [`${page}Page`, `the app's ${page} page: state`],
    [`${page}History`, `the app's ${page} page: history`],
  ]),
);

/** Opens each page of the explorer in Chromium with an empty profile, and counts its RPC calls. */
export async function countExplorerCalls(
  network: Network,
  ids: { readonly task: Hex; readonly node: Address; readonly account: Address },
): Promise<ExplorerCalls> {
  await using stack = new AsyncDisposableStack();
  const { url } = stack.adopt(await serveDapp(network), (served) => served.stop());
  const browser = stack.use(await launchBrowser());
  const calls = {} as ExplorerCalls;
  for (const page of PAGES) {
    const path = page === "network" ? page : `${page}s/${ids[page]}`;
    const { state, history } = await countPageCalls(browser, `${url}/${path}`, network);
    calls[`${page}Page`] = state;
    calls[`${page}History`] = history;
  }
  return calls;
}
