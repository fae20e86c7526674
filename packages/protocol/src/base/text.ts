/**
 * The one decoder for files that people edit: task files, ignore rules, network files, key files and package lists.
 * Editors and shells on Windows add a byte order mark or write UTF-16, and the user cannot see the difference.
 */

export type TextEncoding = "UTF-8" | `UTF-${16 | 32}${"LE" | "BE"}`;

/**
 * Detects the encoding from the byte order mark. Without one, it assumes that the first character is ASCII and looks at
 * the zero bytes.
 */
export function detectEncoding(bytes: Uint8Array): { encoding: TextEncoding; hasWideMark: boolean } {
  const shape = [...bytes.subarray(0, 4)]
    .map((byte) => (byte === 0 ? "0" : byte >= 0xfe ? "m" : "x"))
    .join("");
  const order = shape.startsWith("0") || bytes[0] === 0xfe ? "BE" : "LE";
  const hasWideMark = shape.includes("mm");
  if (/^(mm00|00mm|x000|000x)$/.test(shape)) return { encoding: `UTF-32${order}`, hasWideMark };
  return { encoding: /^(mm|x0|0x)/.test(shape) ? `UTF-16${order}` : "UTF-8", hasWideMark };
}

/**
 * Decodes UTF-8, UTF-16 or UTF-32, and drops the byte order mark.
 * Invalid bytes become U+FFFD. With `fatal`, invalid UTF-8 or UTF-16 throws a `TypeError` instead.
 */
export function decodeText(bytes: Uint8Array, { fatal = false } = {}): string {
  const { encoding } = detectEncoding(bytes);
  if (!encoding.startsWith("UTF-32")) return new TextDecoder(encoding, { fatal }).decode(bytes);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const characters = Array.from({ length: bytes.length >> 2 }, (_, index) => {
    const codePoint = view.getUint32(4 * index, encoding === "UTF-32LE");
    return String.fromCodePoint(codePoint > 0x10ffff ? 0xfffd : codePoint);
  });
  return characters.join("").replace(/^\ufeff/, "");
}

export const decodeBlob = async (blob: Blob): Promise<string> =>
  decodeText(new Uint8Array(await blob.arrayBuffer()));
