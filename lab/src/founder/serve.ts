import { once } from "node:events";
import { useProxy } from "@dekuper/protocol/node";
import type { Handler } from "../../../cli/src/plugin-api.ts";
import { findLab, readSettings } from "./lab-folder.ts";
import { labRoutes } from "./routes.ts";
import { startServer } from "./server.ts";

/** `dekuper market serve`: what the founder's unit runs. */
export const serve: Handler = async (context, [named]) => {
  const { out, signal } = context;
  const lab = await findLab(context, named);
  const { name, url } = lab;
  useProxy({ ...readSettings(lab.folder)?.proxyEnv, ...context.env });
  const log = (line: string) => out.tell(`${new Date().toISOString()} ${line}`);
  await using _server = await startServer(lab, {
    routes: (_, cleanup) => labRoutes(lab, cleanup, log),
    log,
    signal,
  });
  log(`Serving ${name} at ${url}.`);
  if (!signal.aborted) await once(signal, "abort");
  return { json: { name, url }, print: () => log(`Stopped serving ${name}.`) };
};
