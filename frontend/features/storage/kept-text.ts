/** Replaces the browser's storage if that is blocked, until the page is closed. */
const held = new Map<string, string>();

/** Returns what `keepText` has stored, or undefined. */
export function readText(slot: string): string | undefined {
  try {
    return held.get(slot) ?? localStorage.getItem(slot) ?? undefined;
  } catch {
    return undefined;
  }
}

/** Stores a short text before it returns, so that a reload cannot lose it. Undefined deletes it. */
export function keepText(slot: string, text: string | undefined): void {
  if (text === undefined) held.delete(slot);
  else held.set(slot, text);
  try {
    if (text === undefined) localStorage.removeItem(slot);
    else localStorage.setItem(slot, text);
    held.delete(slot); // another tab may change it
  } catch {
    // Storage is blocked: the page remembers it until it is closed.
  }
}

export function slotsStartingWith(prefix: string): string[] {
  try {
    return Object.keys(localStorage).filter((slot) => slot.startsWith(prefix));
  } catch {
    return []; // storage is blocked
  }
}
