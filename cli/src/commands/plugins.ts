/** The command's only imports of the lab and the local market. They in turn import only ../plugin-api.ts. */
import type { plugin as localMarket } from "../../../devnet/market/src/plugin.ts";
import type { plugin as lab } from "../../../lab/src/plugin.ts";
import { requirePackage } from "../base/optional-packages.ts";
import type { HandlerLoader } from "../context/handler.ts";

export function labHandlerLoader(command: keyof typeof lab): HandlerLoader {
  return async () => {
    requirePackage("@dekuper/lab");
    return (await import("../../../lab/src/plugin.ts")).plugin[command]();
  };
}

export function localMarketHandlerLoader(command: keyof typeof localMarket): HandlerLoader {
  return async () => {
    requirePackage("@dekuper/devnet");
    return (await import("../../../devnet/market/src/plugin.ts")).plugin[command]();
  };
}
