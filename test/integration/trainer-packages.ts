import { cpSync } from "node:fs";
import { join, relative } from "node:path";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { pythonPackages } from "../../scripts/python-programs.ts";

/** The pinned packages that a library can do without. Lightning would import Transformers, which takes longer than a test's training. */
const UNUSED = {
  accelerate: /^(lightning|torchmetrics|transformers|peft|kernels)/,
  lightning: /^(transformers|peft|kernels)/,
  trainer: /^(lightning|torchmetrics|peft)/,
};

/** Returns a folder named `site`, to upload and put on the `PYTHONPATH` of the torch image. */
export function packagesFor(library: keyof typeof UNUSED): string {
  const all = pythonPackages(
    "trainers",
    join(import.meta.dirname, "../../packages/python/test/requirements.txt"),
  );
  const site = join(scratchFolder(), "site");
  cpSync(all, site, { recursive: true, filter: (path) => !UNUSED[library].test(relative(all, path)) });
  return site;
}
