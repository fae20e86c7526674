import { join } from "node:path";
import { shellQuote } from "@dekuper/protocol";
import { root } from "../lib/run-suite.ts";

/** Returns a shell line that calls a function of the embedded Kubernetes, and then prints "done". */
export function calling(file: string, name: string, ...args: readonly unknown[]): string {
  const module = JSON.stringify(join(root, "packages/kubernetes", file));
  const script = `await (await import(${module})).${name}(...${JSON.stringify(args)}); console.log("done")`;
  return `unset {http,https}_proxy {HTTP,HTTPS}_PROXY; exec node --input-type=module -e ${shellQuote(script)}`;
}
