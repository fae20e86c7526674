/** Writes the app of a market as static files: `npm run site -- NETWORK_FILE FOLDER`. */
import { cp, readFile, writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { parseNetwork } from "@dekuper/client";
import { decodeFile, tryParseJson } from "@dekuper/protocol";
import { SECURITY_HEADERS } from "../frontend/features/shell/security.ts";
import { buildDapp, dappFolder } from "../packages/provision/src/app.ts";
import { noProgress } from "../packages/provision/src/progress.ts";

async function writeSite(networkFile: string, folder: string): Promise<void> {
  const text = decodeFile(await readFile(networkFile), networkFile, "CONFIG_INVALID");
  // This leaves out a test account's key.
  const network = parseNetwork(tryParseJson(text), networkFile);
  console.error("Building the app.");
  await buildDapp(noProgress);
  await cp(dappFolder, folder, { recursive: true });
  const headers = Object.entries(SECURITY_HEADERS).map(([name, value]) => `  ${name}: ${value}\n`);
  await writeFile(join(folder, "_headers"), `/*\n${headers.join("")}`);
  await writeFile(join(folder, ".nojekyll"), ""); // GitHub Pages would hide `_next`
  await writeFile(join(folder, "network.json"), JSON.stringify(network, null, 2));
  console.log(`The app is in ${folder}.\nServe it over https, with 404.html for all other paths.`);
  console.log("Everybody can read its network.json, with the addresses of the RPCs.");
}

const [networkFile, folder] = process.argv.slice(2).map((path) => resolve(process.env.INIT_CWD ?? "", path));
try {
  if (networkFile === undefined || folder === undefined)
    throw new Error("Usage: npm run site -- NETWORK_FILE FOLDER");
  await writeSite(networkFile, folder);
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
