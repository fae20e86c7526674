import { registerHooks } from "node:module";

/** A mutation: a fault that is put into a source file while it loads, to prove that the invariants catch it. */
export interface Patch {
  /** Below `packages/`. */
  readonly file: string;
  /** It must occur exactly once. */
  readonly from: string;
  readonly to: string;
}

const PACKAGES = new URL("../../../", import.meta.url).href;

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
