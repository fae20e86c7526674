import { LAB_NAMES_PATH } from "@dekuper/protocol";
import { appHandler } from "../app/files.ts";
import { registryHandler } from "../images/registry.ts";
import { startMembership } from "../membership/service.ts";
import { type Lab, pathIn } from "./lab-folder.ts";
import type { Routes } from "./server.ts";

/** What a lab serves besides its network file and its chain. */
export function labRoutes(lab: Lab, cleanup: AsyncDisposableStack, log: (line: string) => void): Routes {
  const membership = cleanup.adopt(startMembership(lab, log), (started) => started.close());
  return {
    "/join": membership.handler,
    [LAB_NAMES_PATH]: membership.namesHandler,
    "/v2/": registryHandler(pathIn(lab.folder, "images")),
    "/app/": appHandler(pathIn(lab.folder, "app")),
  };
}
