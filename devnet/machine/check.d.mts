/** What the embedded Kubernetes needs and this machine lacks, such as `["root", "apt"]`. Empty if it can run. */
export function kubernetesBlockers(): string[];

/** Those of them that set-up cannot cure by installing packages. */
export function permanentBlockers(): string[];

/** False for derivatives, such as Ubuntu. */
export function isDebian(): boolean;

/** Tries whether this user can create the namespaces of a pod. */
export function hasUserNamespaces(): boolean;

/** Returns the mode that a flag forces, or else the best one. Throws an error with a `hint` if that mode cannot run here. */
export function chooseMode(
  flags: { light?: boolean; kubernetes?: boolean },
  findBlockers?: () => string[],
): "light" | "kubernetes";
