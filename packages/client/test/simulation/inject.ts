import { registerHooks } from "node:module";

/**
 * Injects stand-ins for some exports of a module, which keeps all its other exports. Call it before the module's importers are loaded.
 * Loading fails if the real module lacks one of the names.
 */
function inject(module: string, standIns: Record<string, unknown>): void {
  const url = import.meta.resolve(module);
  const facade = `stand-in:${url}`;
  const names = Object.keys(standIns);
  Reflect.set(globalThis, Symbol.for(facade), standIns);
  const source = `
    import { ${names.map((name) => `${name} as real_${name}`)} } from ${JSON.stringify(url)};
    export * from ${JSON.stringify(url)};
    export const { ${names} } = globalThis[Symbol.for(${JSON.stringify(facade)})];`;
  registerHooks({
    resolve(specifier, context, next) {
      if (context.parentURL === facade) return { url, shortCircuit: true };
      const resolved = next(specifier, context);
      const isOurs =
        (resolved.url === url || specifier === module) && !context.parentURL?.includes("/node_modules/");
      return isOurs ? { url: facade, shortCircuit: true } : resolved;
    },
    load: (wanted, context, next) =>
      wanted === facade ? { format: "module", source, shortCircuit: true } : next(wanted, context),
  });
}

const inPackages = (path: string) => new URL(`../../../${path}`, import.meta.url).href;

/** Replaces signatures, key derivation and encryption, which would take most of a history's time. */
export async function injectCheapCryptography(isManaged: boolean): Promise<void> {
  const { quoteSigner, resultSigner, taskIdOf, TaskKey, hkdf, privateKeyToAccount } = await import(
    "./stand-ins.ts"
  );
  inject(inPackages("protocol/src/chain/quote.ts"), { quoteSigner });
  inject(inPackages("protocol/src/chain/result.ts"), { resultSigner });
  inject(inPackages("protocol/src/chain/order.ts"), { taskIdOf });
  inject(inPackages("protocol/src/sealed/task-key.ts"), { TaskKey });
  inject("@noble/hashes/hkdf.js", { hkdf });
  if (isManaged) inject("viem/accounts", { privateKeyToAccount });
}

/** Allowances keep their rules, and get a model in place of the registry and the chain's gas. */
export async function injectModelledAllowances(): Promise<void> {
  const { ledgersOf, isMarkedClosed, markClosed, AllowanceReader } = await import(
    "./managed/allowance-stand-ins.ts"
  );
  const { prepareKey, sendTransfer } = await import("./managed/coin-stand-ins.ts");
  const nothing = async (): Promise<void> => undefined;
  inject(inPackages("client/src/account/allowance-ledgers.ts"), { ledgersOf, isMarkedClosed, markClosed });
  inject(inPackages("client/src/account/older-contracts/token-allowances.ts"), {
    vouchFor: nothing,
    revokeVoucher: nothing,
  });
  inject(inPackages("client/src/account/allowance-gas.ts"), { prepareKey });
  inject(inPackages("client/src/chain/send.ts"), { sendTransfer });
  inject(inPackages("client/src/account/allowance-reader.ts"), { AllowanceReader });
  inject(inPackages("client/src/account/move-balance.ts"), { sendAllCoin: async () => 0n });
}
