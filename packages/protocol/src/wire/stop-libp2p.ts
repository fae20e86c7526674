/** How long to wait for libp2p to stop. It gives each connection half a second to close. */
const STOP_TIMEOUT_MS = 2_000;

/**
 * Stops a libp2p peer, and waits for two seconds at most.
 *
 * If a connection ends during the stop, libp2p 3.3 waits for a timer that keeps no process alive. Node then
 * finds nothing left to do and exits with code 13. This function's timer does keep the process alive.
 */
export async function stopLibp2p(libp2p: { stop(): void | Promise<void> }): Promise<void> {
  const late = Promise.withResolvers<void>();
  const timer = setTimeout(late.resolve, STOP_TIMEOUT_MS);
  try {
    await Promise.race([libp2p.stop(), late.promise]);
  } finally {
    clearTimeout(timer);
  }
}
