import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  type BinaryRecipe,
  defaultCacheDir,
  type EnsureBinariesOptions,
  ensureBinaries,
  printProgress,
} from "@dekuper/kubernetes";

const GETH: BinaryRecipe = {
  name: "geth",
  moduleDir: fileURLToPath(new URL("../geth", import.meta.url)),
  packages: ["github.com/ethereum/go-ethereum/cmd/geth"],
  tags: "",
  variables: [],
  cgo: false,
  compilesFast: true,
  programs: ["geth"],
  links: [],
};

/** Returns the path of geth. The first call on a machine builds it, which takes minutes. */
export async function ensureGeth(given: Partial<EnsureBinariesOptions> = {}): Promise<string> {
  const options = { cacheDir: defaultCacheDir(), recipes: [GETH], onProgress: printProgress(), ...given };
  return join(await ensureBinaries(options), "geth");
}

if (import.meta.main) await ensureGeth();
