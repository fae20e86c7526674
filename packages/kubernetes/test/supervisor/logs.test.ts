import assert from "node:assert/strict";
import { mkdtempDisposable, open, readdir, readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { rotateLogs } from "../../src/supervisor/logs.ts";

it("a large log is rotated while its writer runs, and one older part is kept", async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), "dekuper-logs-"));
  const path = join(folder.path, "kubelet.log");
  await using writer = await open(path, "a");
  for (const text of ["the first lines", "the next lines", "short"]) {
    await writer.write(text);
    await rotateLogs(folder.path, 10);
  }
  assert.deepEqual(await readdir(folder.path), ["kubelet.log", "kubelet.log.1"]);
  assert.deepEqual(
    [await readFile(`${path}.1`, "utf8"), await readFile(path, "utf8")],
    ["the next lines", "short"],
  );
});
