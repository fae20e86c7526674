/** Writes the fixture of a release with that release's own programs: `node test/releases/freeze/main.ts VERSION`. */
import { existsSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { root } from "../../lib/run-suite.ts";
import { archiveOf, ENTRIES, fixtureFile, writeFixture } from "../fixture.ts";
import { firstLabRelease, isAtLeast, releases } from "../releases.ts";
import { versionOf } from "../version.ts";
import { freezeLab } from "./lab.ts";
import { freezeMarket } from "./market.ts";
import { Recording } from "./recording.ts";
import { freezeTorch } from "./torch.ts";

const release = releases.find(({ version }) => version === process.argv[2]);
if (release === undefined || existsSync(fixtureFile(release))) {
  console.error("Name a release of test/releases/releases.ts that has no fixture yet.");
  process.exit(2);
}

const isLab = isAtLeast(release, firstLabRelease.version);
const recording = new Recording(release, await versionOf(release, { isLab }), scratchFolder());
if (recording.has("0.2.0")) await freezeTorch(recording);
await freezeMarket(recording);
if (isLab) await freezeLab(recording);
const { folder, answers } = recording;
writeFileSync(join(folder, ENTRIES.answers), JSON.stringify({ ...answers, frozenAt: Date.now() }, null, 2));

const archive = archiveOf(folder);
for (const path of [root, defaultCacheDir(), `${homedir()}/.`]) {
  const at = archive.indexOf(path);
  if (at >= 0)
    throw new Error(`The data names a path of this machine: ${archive.subarray(at - 200, at + 200)}`);
}
writeFixture(release, archive);
console.log(`Wrote ${fixtureFile(release)}.`);
