/**
 * Finds incomplete image files by following their structure, in the same way in Node and in browsers. Node has no decoder,
 * and a browser's is not the pod's, so image_classifier.py has the last word on the pixels.
 */

/** Returns the length that the file's first image needs. A read beyond the file's end throws a `RangeError`. */
type Measure = (file: DataView) => number;

const png: Measure = (file) => {
  const IEND = 0x49454e44;
  let at = 8;
  while (file.getUint32(at + 4) !== IEND) at += 12 + file.getUint32(at);
  return at;
};

const jpg: Measure = (file) => {
  const [START_OF_SCAN, END_OF_IMAGE, PADDING] = [0xffda, 0xffd9, 0xffff];
  let at = 2;
  // Skip the segments before the scan, because a thumbnail in them has its own end marker.
  while (file.getUint8(at) === 0xff && file.getUint16(at) !== START_OF_SCAN)
    at += file.getUint16(at) === PADDING ? 1 : 2 + file.getUint16(at + 2);
  let end = file.byteLength - 2;
  while (file.getUint16(end) !== END_OF_IMAGE) end--;
  return end < at ? Number.POSITIVE_INFINITY : end;
};

const gif: Measure = (file) => {
  const IMAGE = 0x2c;
  const paletteSize = (flags: number): number => (flags & 0x80 ? 6 << (flags & 7) : 0);
  let at = 13 + paletteSize(file.getUint8(10));
  for (let isImage = false; !isImage; at++) {
    isImage = file.getUint8(at) === IMAGE;
    at += isImage ? 11 + paletteSize(file.getUint8(at + 9)) : 2;
    while (file.getUint8(at) > 0) at += 1 + file.getUint8(at);
  }
  return at;
};

const tiff: Measure = (file) => {
  const [BIG_TIFF, SHORT] = [43, 3];
  const [STRIP_OFFSETS, STRIP_SIZES, TILE_OFFSETS, TILE_SIZES] = [273, 279, 324, 325];
  const isLittleEndian = file.getUint8(0) === 0x49;
  const short = (at: number): number => file.getUint16(at, isLittleEndian);
  const long = (at: number): number => file.getUint32(at, isLittleEndian);
  if (short(2) === BIG_TIFF) return 0;
  const entries = Array.from({ length: short(long(4)) }, (_, index) => long(4) + 2 + 12 * index);
  const lastValueOf = (...tags: number[]): number => {
    const entry = entries.find((at) => tags.includes(short(at)));
    if (entry === undefined) return 0;
    const [read, size] = short(entry + 2) === SHORT ? [short, 2] : [long, 4];
    const length = size * long(entry + 4);
    return read((length > 4 ? long(entry + 8) : entry + 8) + length - size);
  };
  const pixelsEnd = lastValueOf(STRIP_OFFSETS, TILE_OFFSETS) + lastValueOf(STRIP_SIZES, TILE_SIZES);
  return Math.max(pixelsEnd, (entries.at(-1) ?? 0) + 12);
};

const MEASURES = {
  jpg,
  png,
  gif,
  tiff,
  webp: (file) => file.getUint32(4, true) + 8,
  bmp: (file) => file.getUint32(2, true),
} satisfies Record<string, Measure>;

type ImageFormat = keyof typeof MEASURES;

export const isReadableFormat = (type: string): type is ImageFormat => Object.hasOwn(MEASURES, type);

export function isCutShort(bytes: Uint8Array, format: ImageFormat): boolean {
  try {
    return MEASURES[format](new DataView(bytes.buffer, bytes.byteOffset, bytes.length)) > bytes.length;
  } catch (error) {
    if (error instanceof RangeError) return true;
    throw error;
  }
}
