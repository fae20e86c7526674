const interrupted = new AbortController();
const open = new Set<() => Promise<void>>();

/** Makes Ctrl-C and SIGTERM dispose of everything that `cleanedUp` has opened, and then end the process. */
export function cleanUpOnSignal(): void {
  for (const signal of ["SIGINT", "SIGTERM"] as const)
    process.once(signal, () => {
      // A measurement fails when its market stops. That must not end the process before all is removed.
      process.on("uncaughtException", () => undefined);
      interrupted.abort();
      void Promise.allSettled([...open].map((dispose) => dispose())).then(() => process.exit(1));
    });
}

/** Opens something that would outlive this process. It is disposed of once: by its user, or at a signal. */
export async function cleanedUp<Resource extends AsyncDisposable>(
  start: (signal: AbortSignal) => Promise<Resource>,
): Promise<Resource> {
  interrupted.signal.throwIfAborted();
  const starting = start(interrupted.signal).then((resource) => ({
    resource,
    dispose: resource[Symbol.asyncDispose].bind(resource),
  }));
  let ending: Promise<void> | undefined;
  const end = (): Promise<void> => {
    ending ??= starting.then(({ dispose }) => dispose()).finally(() => open.delete(end));
    return ending;
  };
  open.add(end);
  return Object.assign((await starting).resource, { [Symbol.asyncDispose]: end });
}
