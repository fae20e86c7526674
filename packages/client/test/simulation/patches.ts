import { registerHooks } from "node:module";

/** A change to a source file while it is loaded. */
export interface Patch {
  /** Below `packages/`. */
  readonly file: string;
  /** It must occur exactly once. */
  readonly from: string;
  readonly to: string;
}

const PACKAGES = new URL("../../../", import.meta.url).href;
const STAND_INS = new URL("stand-ins.ts", import.meta.url).href;

function standIn(file: string, name: string, keyword = "function"): Patch {
  const to = `export { ${name} } from "${STAND_INS}";\n${keyword} ${name}`;
  return { file: `protocol/src/${file}`, from: `export ${keyword} ${name}`, to };
}

export const CHEAP_CRYPTOGRAPHY: readonly Patch[] = [
  standIn("chain/quote.ts", "quoteSigner", "async function"),
  standIn("chain/result.ts", "resultSigner", "async function"),
  standIn("chain/order.ts", "taskIdOf"),
  standIn("sealed/task-key.ts", "TaskKey", "class"),
  { file: "client/src/model/keys.ts", from: "@noble/hashes/hkdf.js", to: STAND_INS },
  { file: "protocol/src/chain/order.ts", from: "@noble/hashes/hkdf.js", to: STAND_INS },
];

const LISTS = new URL("managed/allowance-stand-ins.ts", import.meta.url).href;

/** Allowances keep their rules, and get a model in the place of the token's permits and of the chain's coin. */
export const MODELLED_LISTS: readonly Patch[] = [
  ...["allowances", "allowance-return"].map((name) => ({
    file: `client/src/account/${name}.ts`,
    from: '"./allowance-lists.ts"',
    to: `"${LISTS}"`,
  })),
  { file: "client/src/account/allowances.ts", from: '"./allowance-reader.ts"', to: `"${LISTS}"` },
  { file: "client/src/account/allowances.ts", from: "await this.#vouchFor(key);", to: "" },
  { file: "client/src/account/allowance-return.ts", from: "(await sendAllCoin(market, parent))", to: "0n" },
  { file: "client/src/model/keys.ts", from: "viem/accounts", to: STAND_INS },
  { file: "client/src/account/allowance-keys.ts", from: "@noble/hashes/hkdf.js", to: STAND_INS },
];

/** Loads modules with patches. Throws if a patch does not match its file, or if that file is not loaded. */
export async function withPatches<Loaded>(
  patches: readonly Patch[],
  load: () => Promise<Loaded>,
): Promise<Loaded> {
  const unused = new Set(patches);
  const hooks = registerHooks({
    load: (url, context, next) => {
      const loaded = next(url, context);
      const own = patches.filter(({ file }) => url === PACKAGES + file);
      if (own.length === 0) return loaded;
      let source = Buffer.from(loaded.source as Uint8Array).toString();
      for (const patch of own) {
        const pieces = source.split(patch.from);
        if (pieces.length === 2) unused.delete(patch);
        source = pieces.join(patch.to);
      }
      return { ...loaded, source };
    },
  });
  const loaded = await load().finally(() => hooks.deregister());
  for (const { file, from } of unused) throw new Error(`${file} does not have this text once: ${from}`);
  return loaded;
}
