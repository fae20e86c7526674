import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import type { Address } from "viem";
import type { MarketOptions, TestMarket } from "./market.ts";

/** Gives a market the daemons that `cutProviders` needs: `TestMarket.open({ mode: "light", ...WITH_PROVIDER_CUTS })`. */
export const WITH_PROVIDER_CUTS: MarketOptions = {
  adaptCluster: async (cluster) => ({ ...cluster, command: join(import.meta.dirname, "cutting-daemon.ts") }),
};

export interface ProviderRequest {
  readonly consumer: Address;
  /** The libp2p channel, such as `start`. */
  readonly channel: string;
  /** `after` means that the daemon has served the request, and has not answered yet. */
  readonly moment: "before" | "after";
}

/** Shows `cuts` each request that a consumer makes of any provider. If it returns true, the request's stream breaks. */
export async function cutProviders(
  market: TestMarket,
  cuts: (request: ProviderRequest) => Promise<boolean>,
): Promise<AsyncDisposable> {
  const server = createServer(async (request, response) => {
    response.end(JSON.stringify(await cuts((await json(request)) as ProviderRequest)));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const { nodeDir } of market.record.providers) writeFileSync(join(nodeDir, "cuts-url"), url);
  return { [Symbol.asyncDispose]: async () => server.close().closeAllConnections() };
}
