import type { Handler } from "./run.ts";

/** The package that sets up a lab's founder and workstations. Like the local market, it exists only in a clone. */
export const LAB_PACKAGE = "@dekuper/lab";

/** Loads the handler `name` from `lab/src/MODULE.ts`. */
export function labHandlerLoader(module: string, name: string): () => Promise<Handler<never>> {
  const specifier = [LAB_PACKAGE, module].join("/");
  return async () => (await import(specifier))[name];
}
