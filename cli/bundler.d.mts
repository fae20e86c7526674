export const DAEMON: string;
export const OPTIONAL: readonly string[];
export function writeBundle(folder: string, included: readonly string[]): Promise<string[]>;
