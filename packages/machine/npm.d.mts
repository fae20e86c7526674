export type Stage = "market" | "app" | "all";

export const MARKET_WORKSPACES: readonly string[];

export function installPackages(node: string, stage: Stage): Promise<void>;

export function addPackages(node: string, stage: Stage): Promise<void>;
