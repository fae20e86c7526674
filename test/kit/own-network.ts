const DESCRIPTOR = 9;

/** After `enterNewNetwork`: the path of the network namespace that this process has left. */
export const FORMER_NETWORK = `/proc/${process.pid}/fd/${DESCRIPTOR}`;

/** Starts this program again in an empty network namespace, and returns only there. `prepare` runs before, with the real Internet. */
export async function enterNewNetwork(prepare: () => Promise<unknown>): Promise<void> {
  if (process.env.IN_OWN_NETWORK === `${process.pid}`) return;
  await prepare();
  const script = `exec unshare --net "$@" ${DESCRIPTOR}< /proc/self/ns/net`;
  const env = { ...process.env, IN_OWN_NETWORK: `${process.pid}` };
  (process as Required<typeof process>).execve("/bin/sh", ["sh", "-c", script, "sh", ...process.argv], env);
}
