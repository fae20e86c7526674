/** The files of each component: its own folder, and the components that it imports. */

export type Inputs = readonly string[];

export const contracts: Inputs = ["contracts", "ignition", "hardhat.config.ts", "scripts/*.ts"];
export const protocol: Inputs = ["packages/protocol"];
export const client: Inputs = [...protocol, "packages/client"];
export const agent: Inputs = ["agent", "packages/python"];
export const kubernetes: Inputs = ["devnet/kubernetes", "devnet/machine", ...agent];
export const oracle: Inputs = [...protocol, ...agent, "oracle", "deploy"];
export const network: Inputs = [...contracts, ...client, ...oracle, "cli", "devnet", "examples", "test/kit"];
export const frontend: Inputs = [...client, "frontend"];
export const everything: Inputs = ["."];
