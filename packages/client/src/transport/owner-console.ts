import {
  type DailyEarning,
  DekuperError,
  type Deployment,
  MULTISIG_SIGNATURE_SECONDS,
  OWNER_SIGNATURE_SECONDS,
  type OwnerCommand,
  type OwnerStatus,
  ownerCommandTypedData,
  ownerSessionTypedData,
} from "@dekuper/protocol";
import type { Address, Hex, TypedDataDefinition } from "viem";
import type { PeerConnections } from "./connections.ts";

/** An owner's access to its daemons. Reading needs no further signature, and each command needs one. */
export interface OwnerConsole {
  readonly nodes: readonly Address[];
  /** The Unix time at which the owner must sign again. */
  readonly expiry: number;
  status(node: Address, signal?: AbortSignal): Promise<OwnerStatus>;
  /** Returns the earnings of up to 31 days, from a Unix time on. */
  earnings(
    node: Address,
    period: { from: number; days: number },
    signal?: AbortSignal,
  ): Promise<DailyEarning[]>;
  send(node: Address, command: OwnerCommand, signal?: AbortSignal): Promise<void>;
}

export interface OwnerConsoleOptions {
  readonly links: Pick<PeerConnections, "ask" | "peerId">;
  readonly deployment: Deployment;
  readonly nodes: readonly Address[];
  /** Signs with the owner's wallet. */
  readonly sign: (typedData: TypedDataDefinition) => Promise<Hex>;
  /** Makes each signature last three days. Daemons accept that only from contract wallets. */
  readonly isMultisig?: boolean | undefined;
}

/** Asks the owner for one signature, which lets only these connections read the nodes. */
export async function openOwnerConsole({
  links,
  deployment,
  nodes,
  sign,
  isMultisig,
}: OwnerConsoleOptions): Promise<OwnerConsole> {
  const expiryOf = (kind: keyof typeof OWNER_SIGNATURE_SECONDS): number =>
    Math.floor(Date.now() / 1000) + (isMultisig ? MULTISIG_SIGNATURE_SECONDS : OWNER_SIGNATURE_SECONDS[kind]);
  const terms = { nodes: [...nodes], expiry: expiryOf("session") };
  const peerId = await links.peerId();
  const session = {
    ...terms,
    signature: await sign(ownerSessionTypedData(deployment, { ...terms, peerId })),
  };
  const status: OwnerConsole["status"] = (node, signal) => links.ask(node, "inspect", { session }, signal);
  return {
    ...terms,
    status,
    earnings: async (node, period, signal) =>
      (await links.ask(node, "earnings", { session, ...period }, signal)).lines,
    send: async (node, command, signal) => {
      const { nonce } = await status(node, signal);
      if (nonce === undefined)
        throw new DekuperError(
          "NOT_ALLOWED",
          "The node takes no changes: its setting remoteControl is read-only.",
        );
      const request = { command, nonce, expiry: expiryOf("command") };
      const signature = await sign(ownerCommandTypedData(deployment, node, request));
      await links.ask(node, "control", { ...request, signature }, signal);
    },
  };
}
