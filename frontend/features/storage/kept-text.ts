/** Holds values in memory, until the page is closed, when localStorage is blocked. */
const memoryFallback = new Map<string, string>();

/** Returns what `storeText` has stored, or undefined. */
export function readText(slot: string): string | undefined {
  try {
    return memoryFallback.get(slot) ?? localStorage.getItem(slot) ?? undefined;
  } catch {
    return undefined;
  }
}

/**
 * Writes a short text to localStorage synchronously, so that a reload cannot lose it. Undefined deletes the entry. Returns
 * false if the browser refuses.
 */
export function storeText(slot: string, text: string | undefined): boolean {
  if (text === undefined) memoryFallback.delete(slot);
  else memoryFallback.set(slot, text);
  try {
    if (text === undefined) localStorage.removeItem(slot);
    else localStorage.setItem(slot, text);
    memoryFallback.delete(slot); // read it from storage, where another tab may change it
    return true;
  } catch {
    return false; // the value stays in memory until the page is closed
  }
}

/** Lists the slots that `readText` finds, also those that are only in memory. */
export function storageKeysStartingWith(prefix: string): string[] {
  const slots = new Set([...memoryFallback.keys(), ...persistedSlots()]);
  return [...slots].filter((slot) => slot.startsWith(prefix));
}

/** Tells whether a slot still has a value after a reload. */
export const isPersisted = (slot: string): boolean => persistedSlots().includes(slot);

function persistedSlots(): string[] {
  try {
    return Object.keys(localStorage);
  } catch {
    return []; // storage is blocked
  }
}
