/** Returns the packages of a `debian-packages.txt` that are not installed. */
export function missingSystemPackages(list: string): string[];

/** Installs them, without enabling or starting any service. */
export function installSystemPackages(list: string): Promise<void>;
