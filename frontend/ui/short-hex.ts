/** Shortens a value to `0x1234…abcd`, which is enough to recognise it but not to verify it. */
export function shortHex(value: string): string {
  return `${value.slice(0, 6)}…${value.slice(-4)}`;
}
