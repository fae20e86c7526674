/** The command's only imports of the lab and the local market. They in turn import only ../plugin-api.ts. */
import { requirePackage } from "../base/optional-packages.ts";
import type { HandlerLoader } from "../context/handler.ts";
import type { LabCommand, LocalMarketCommand } from "../context/plugin.ts";

export function labHandlerLoader(command: LabCommand): HandlerLoader {
  return async () => {
    requirePackage("@dekuper/lab");
    return (await import("../../../lab/src/plugin.ts")).plugin[command]();
  };
}

export function localMarketHandlerLoader(command: LocalMarketCommand): HandlerLoader {
  return async () => {
    requirePackage("@dekuper/devnet");
    return (await import("../../../devnet/market/src/plugin.ts")).plugin[command]();
  };
}
