/** Small shell tasks. They also run where pods are plain processes. */

export type TaskFields = Readonly<Record<string, unknown>> & { readonly resources?: object | undefined };

/** Returns a task file with few resources, and with `fields` on top. */
export function smallTask(name: string, command: string, { gpu, resources, ...fields }: TaskFields = {}) {
  const small = { gpu, cpu: 1, memory: "64Mi", storage: "64Mi", duration: "30m" };
  return { name, template: "batch", command, resources: { ...small, ...resources }, ...fields };
}

/** The file by which a test lets a script continue. Snapshots ignore its name, so a new pod does not have it. */
export const GO = `"\${TMPDIR:-/tmp}/.dekuper-go"`;
/** Waits for `release` of a `User` or a `Consumer`. */
export const HOLD = `until [ -e ${GO} ]; do sleep 0.2; done`;
export const RELEASE: readonly string[] = ["sh", "-c", `touch ${GO}`];
