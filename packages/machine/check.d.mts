/** What the embedded Kubernetes needs and this machine lacks, such as `["root", "apt"]`. Empty if it can run. */
export function kubernetesBlockers(options?: { isBeforeApt?: boolean }): string[];

/** Those of them that set-up cannot cure by installing packages. */
export function permanentBlockers(): string[];

/** False for derivatives, such as Ubuntu. */
export function isDebian(): boolean;

/** Tries whether this user can create the namespaces of a pod. */
export function hasUserNamespaces(): boolean;

/** Says why an ordinary user cannot have user namespaces, if Ubuntu's restriction is the cause. */
export function userNamespaceRestriction(): string | undefined;

/** Returns the mode that a flag forces, or else the best one. Throws an error with a `hint` if that mode cannot run here. */
export function chooseMode(
  flags: { light?: boolean; kubernetes?: boolean },
  findBlockers?: () => string[],
): "light" | "kubernetes";
