import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { PNG } from "../../../../packages/tune/test/dataset/checked.ts";
import { runHere } from "../../../../test/kit/in-process.ts";

const skip = process.platform !== "linux" && "other systems store only Unicode names";

it("tune asks for the encoding of folders whose names are not UTF-8, and applies it", { skip }, async () => {
  const [stateDir, photos] = [scratchFolder({}), scratchFolder({})];
  for (let n = 0; n < 12; n++) {
    const folder = Buffer.from(`${photos}/${n % 2 ? "V\xf6gel" : "Hunde"}`, "latin1");
    mkdirSync(folder, { recursive: true });
    writeFileSync(Buffer.concat([folder, Buffer.from(`/${n}.png`)]), Buffer.concat([PNG, Buffer.of(n)]));
  }
  const check = (...flags: string[]) => runHere(["tune", photos, "--check", ...flags], { stateDir });
  assert.match((await check()).stderr, /--encoding windows-1252: "Vögel"/);
  assert.match(
    (await check("--encoding", "windows-1252")).stdout,
    /^labels +of all 12 rows: Hunde \(6\), Vögel \(6\)$/m,
  );
});
