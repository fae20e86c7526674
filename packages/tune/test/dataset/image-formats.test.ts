/** Pillow wrote the files in images/, from 8 x 8 random pixels. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { extname, join } from "node:path";
import { it } from "node:test";
import { isCutShort, isReadableFormat } from "../../src/dataset/image-formats.ts";

const folder = join(import.meta.dirname, "images");
/** The last bytes of these files hold no pixels. */
const TRAILERS: Record<string, number> = { "plain.png": 4, "plain.gif": 1, "lzw.tiff": 10 };

for (const name of readdirSync(folder))
  it(`${name} is refused wherever it is cut, and accepted whole or with bytes appended`, () => {
    const [bytes, format] = [readFileSync(join(folder, name)), extname(name).slice(1)];
    assert.ok(isReadableFormat(format));
    assert.equal(isCutShort(bytes, format), false);
    assert.equal(isCutShort(Buffer.concat([bytes, Buffer.from("a phone's video")]), format), false);
    for (let length = 0; length < bytes.length - (TRAILERS[name] ?? 0); length++)
      assert.ok(isCutShort(bytes.subarray(0, length), format), `${length} of ${bytes.length} bytes`);
  });
