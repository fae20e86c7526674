import { fileURLToPath } from "node:url";
import { DekuperError } from "@dekuper/protocol";
import { findExecutable } from "../../../packages/kubernetes/src/machine/command.ts";
import { installSystemPackages } from "../../../packages/machine/apt.mjs";

const PACKAGE_LIST = fileURLToPath(new URL("debian-packages.txt", import.meta.url));

/** Installs what the images are built with. Without root or apt it does nothing, because the cache may have the images. */
export async function installBuildTools(): Promise<void> {
  if (process.getuid?.() !== 0 || !findExecutable(["apt-get"], process.env)) return;
  await installSystemPackages(PACKAGE_LIST).catch((cause: Error) => {
    throw new DekuperError("COMPONENT_FAILED", `apt did not install what the images need: ${cause.message}`, {
      hint: "Correct that, and repeat this command.",
      cause,
    });
  });
}
