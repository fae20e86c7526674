import assert from "node:assert/strict";
import { readFileSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { newHome, Project, pathsOf } from "../../../packages/client/test/project-folder.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { pack, unpack } from "../../src/founder/archive.ts";

describe("a lab's backup", () => {
  newHome();

  it("is not uploaded with a project, whatever its name, and can be restored", async ({ signal }) => {
    const project = new Project({ "data.tar": "x".repeat(10_240) });
    const file = join(project.folder, "monday.bin");
    const lab = scratchFolder({ "a-key": "secret", "images/layer": "x".repeat(100_000) });
    await pack(lab, file, { createdAt: 1 }, signal);
    const found = await project.read(["."]);
    assert.deepEqual(pathsOf(found), ["data.tar"]);
    assert.ok(found.leftOut.includes("monday.bin"));
    assert.equal((await unpack(file, scratchFolder(), signal)).createdAt, 1);
  });

  it("holds no plain byte if it is encrypted, and opens only whole and with its password", async ({
    signal,
  }) => {
    const [file, restored] = [join(scratchFolder(), "lab.age"), scratchFolder()];
    const lab = scratchFolder({ "a-key": "a secret", "images/layer": "x".repeat(300_000) });
    await pack(lab, file, { createdAt: 1 }, signal, "password");
    assert.doesNotMatch(readFileSync(file, "latin1"), /a secret|a-key/);
    await unpack(file, restored, signal, "password");
    assert.equal(readFileSync(join(restored, "a-key"), "utf8"), "a secret");
    await assert.rejects(unpack(file, scratchFolder(), signal, "other"), { code: "KEYSTORE_INVALID" });
    truncateSync(file, 200_000);
    await assert.rejects(unpack(file, scratchFolder(), signal, "password"), {
      code: "STATE_DAMAGED",
      message: /damaged or incomplete/,
    });
  });
});
