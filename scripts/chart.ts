/** Copies the Helm chart, with the images of a release as its defaults: `npm run chart -- FOLDER IMAGE AGENT_IMAGE`. */
import { cp, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { parseDocument } from "yaml";

const [to, image, agentImage] = process.argv.slice(2);
if (to === undefined || image === undefined || agentImage === undefined) {
  console.error("usage: npm run chart -- FOLDER IMAGE AGENT_IMAGE");
  process.exit(2);
}
await cp(new URL("../deploy/chart", import.meta.url), to, { recursive: true });
const path = join(to, "values.yaml");
const values = parseDocument(await readFile(path, "utf8"));
values.set("image", image);
values.set("agentImage", agentImage);
await writeFile(path, values.toString());
