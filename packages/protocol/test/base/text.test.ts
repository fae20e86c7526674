import assert from "node:assert/strict";
import { it } from "node:test";
import { decodeFile, decodeText } from "../../src/base/text.ts";
import { NOT_TEXT, SAVED_BY_EDITORS } from "../encodings.ts";

const TEXT = "a: 1\nb: é😀 \ufffd\n";

it("decodes what editors save, and drops the byte order mark", () => {
  for (const [kind, save] of Object.entries(SAVED_BY_EDITORS)) {
    assert.equal(decodeFile(save(TEXT), "a.yaml", "CONFIG_INVALID").replaceAll("\r", ""), TEXT, kind);
    assert.equal(decodeText(save(TEXT)).replaceAll("\r", ""), TEXT, kind);
  }
});

it("names the file, the line and the cause for anything else", () => {
  for (const { save, problem } of Object.values(NOT_TEXT))
    assert.throws(() => decodeFile(save("a: 1\n"), "a.yaml", "CONFIG_INVALID"), {
      code: "CONFIG_INVALID",
      message: problem("a.yaml"),
    });
  for (const broken of [
    Buffer.from("\ufeffa\r\nb\rc", "utf16le").subarray(0, -1),
    Buffer.from("\ufeffa\n\n\ud800", "utf16le"),
  ])
    assert.throws(() => decodeFile(broken, "a.yaml", "CONFIG_INVALID"), {
      message: /^a\.yaml:3: .* not text/,
    });
});

it("still finds the ASCII in a file that is only searched", () => {
  assert.equal(decodeText(Buffer.from("# für\nimport torch", "latin1")), "# f\ufffdr\nimport torch");
});
