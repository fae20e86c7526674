import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Env } from "../bucket/address.ts";
import { configFolder } from "../state-folder.ts";

/** Returns the spending keys in the user's configuration folder, which may pay on another market. */
export function storedSecrets(env: Env): Buffer[] {
  const folder = configFolder(env);
  return globSync(["spending-key", "former-keys/0x*"], { cwd: folder }).flatMap((name) => {
    try {
      const text = readFileSync(join(folder, name), "latin1").replaceAll("\0", "");
      const [, digits] = /^key:\s*0x([0-9a-f]{64})/im.exec(text) ?? [];
      return digits === undefined ? [] : [Buffer.from(digits, "hex")];
    } catch {
      return []; // what cannot be read cannot be uploaded either
    }
  });
}
