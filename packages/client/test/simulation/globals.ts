import type { Random } from "./random.ts";
import type { Scheduler, Timer } from "./scheduler.ts";

const TIMEOUT = new DOMException("The time is up.", "TimeoutError");

/** Gives this process the time and the randomness of a history, for the code that does not take them as arguments. */
export function takeOverGlobals(clock: Scheduler, random: Random): void {
  const cancel = (timer: Pick<Timer, "run"> | undefined): void => {
    if (timer !== undefined) timer.run = undefined;
  };
  const repeat = (run: () => void, ms: number): Pick<Timer, "run"> => {
    const interval: Pick<Timer, "run"> = { run };
    const again = (): Timer =>
      clock.after(clock.late(ms), () => {
        if (interval.run !== undefined) again();
        interval.run?.();
      });
    again();
    return interval;
  };
  Date.now = () => clock.now();
  Math.random = () => random.next();
  AbortSignal.timeout = (ms) => {
    const controller = new AbortController();
    clock.after(ms, () => controller.abort(TIMEOUT));
    return controller.signal;
  };
  Object.assign(globalThis, {
    setTimeout: (run: () => void, ms = 0) => clock.after(clock.late(ms), run),
    setInterval: repeat,
    clearTimeout: cancel,
    clearInterval: cancel,
    SharedArrayBuffer: undefined, // as in a browser: to clear one for each upload takes a quarter of the time
  });
  Object.assign(crypto, {
    randomUUID: () => random.bytes(4).toString("hex"),
    getRandomValues: (bytes: Uint8Array) => {
      bytes.set(random.bytes(bytes.length));
      return bytes;
    },
  });
}
