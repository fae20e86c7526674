/**
 * A 53-bit hash: bryc's cyrb53, which is in the public domain. It only shuffles and compares the user's own rows, and
 * SHA-256 in JavaScript would take most of the check's time.
 */
export function hashOf(data: string | Uint8Array): number {
  let [low, high] = [0xdeadbeef | 0, 0x41c6ce57];
  for (let at = 0; at < data.length; at++) {
    const unit = typeof data === "string" ? data.charCodeAt(at) : (data[at] as number);
    low = Math.imul(low ^ unit, 2654435761);
    high = Math.imul(high ^ unit, 1597334677);
  }
  const mix = (one: number, other: number): number =>
    Math.imul(one ^ (one >>> 16), 2246822507) ^ Math.imul(other ^ (other >>> 13), 3266489909);
  low = mix(low, high);
  return 2 ** 32 * (mix(high, low) & 0x1fffff) + (low >>> 0);
}
