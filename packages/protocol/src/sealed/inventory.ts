/**
 * What a pod's agent found installed when the command had ended. It names the user's packages, so it reaches the client only
 * inside the encrypted result. A provider or a colleague may have written it, so its texts are safe to print and to install.
 */

import { z } from "zod";
import { printable } from "../base/codecs.ts";

/** The agent stays below this limit: see agent/internal/inventory. */
const MAX_PACKAGES = 2_000;

const packageSchema = z.object({
  name: z.string().regex(/^\w[\w.+-]{0,127}$/),
  version: z.string().regex(/^\w[\w.+!~:-]{0,127}$/),
  /** `pip` stands for every tool that installs from a Python index. */
  manager: z.enum(["pip", "conda", "apt"]),
  /** True if the run has installed it. The others came with the image. */
  isAdded: z.literal(true).optional(),
  /** Set if it came from no index: a folder, an archive, or a repository with its commit, as pip writes them. */
  url: z
    .string()
    .regex(/^[a-z+]{1,16}:\/\/[!-~]{1,512}$/)
    .optional(),
  /** Set if `url` is a folder that the run has cloned. */
  commit: z
    .string()
    .regex(/^[0-9a-f]{40,64}$/)
    .optional(),
  /** Of the code that the run has installed from an index. It tells the package from a namesake in another index. */
  digest: z
    .string()
    .regex(/^[0-9a-f]{16}$/)
    .optional(),
});
export type InstalledPackage = z.output<typeof packageSchema>;

export const inventorySchema = z.object({
  /** The version of the `python3` on the command's PATH. */
  python: printable(32).optional(),
  /** An unreadable entry must not make a result unreadable. */
  packages: z
    .array(z.unknown())
    .transform((all) => all.slice(0, MAX_PACKAGES).flatMap((one) => packageSchema.safeParse(one).data ?? [])),
  cpu: printable(128).optional(),
  /** The version of NVIDIA's driver. */
  driver: printable(32).optional(),
});
export type Inventory = z.output<typeof inventorySchema>;
