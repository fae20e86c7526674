import type { Host } from "@dekuper/client/internal/run-records";

type Release = () => void;

/** Interval between calls of `onHeld` while a tab waits for a lock, in milliseconds. */
const WAIT_NOTICE_INTERVAL_MS = 1_000;

export function requestLock(name: string, options: LockOptions): Promise<Release | undefined> {
  return new Promise((resolve, reject) => {
    const hold = (lock: Lock | null): Promise<void> | void =>
      lock === null ? resolve(undefined) : new Promise<void>((release) => resolve(release));
    navigator.locks.request(`dekuper.${name}`, options, hold).catch(reject);
  });
}

/** A list asks for all its runs at once, and gets one query. */
let heldNames: Promise<Set<string | undefined>> | undefined;

async function holderOf(name: string): Promise<object | undefined> {
  if (heldNames === undefined) {
    heldNames = navigator.locks.query().then(({ held = [] }) => new Set(held.map((lock) => lock.name)));
    queueMicrotask(() => {
      heldNames = undefined;
    });
  }
  return (await heldNames).has(`dekuper.${name}`) ? {} : undefined;
}

/** Locks built on the Web Locks API. They apply across the app's tabs, and are released when their tab closes. */
export const browserLocks: Host["locks"] = {
  take: async (name, { signal, onHeld } = {}) => {
    const givenUp = new AbortController();
    const telling = setInterval(() => {
      try {
        onHeld?.({});
      } catch (error) {
        givenUp.abort(error);
      }
    }, WAIT_NOTICE_INTERVAL_MS);
    const either = AbortSignal.any([givenUp.signal, ...(signal ? [signal] : [])]);
    return (await requestLock(name, { signal: either }).finally(() => clearInterval(telling))) as Release;
  },
  holderOf,
  supervise: ({ id }) => requestLock(`supervisor ${id}`, { ifAvailable: true }),
  supervisorOf: ({ id }) => holderOf(`supervisor ${id}`),
};
