import { DekuperError, type ErrorCode } from "@dekuper/protocol";
import type { DutyType } from "../../src/model/conditions.ts";
import type { Chain, Lease } from "./chain.ts";
import type { Provider } from "./provider.ts";
import type { Trust } from "./trust.ts";
import type { User } from "./user.ts";

export const LONG_FAULT_SECONDS = 300;

interface Scene {
  readonly chain: Chain;
  readonly user: User;
  readonly lease: Lease;
  readonly provider: Provider;
  readonly trust: Trust;
}

interface LongFault {
  /** The run must show a condition of one of these types, with this cause. */
  readonly types: readonly DutyType[];
  readonly code: ErrorCode;
  /** Returns a function that ends the fault. */
  begin(scene: Scene): () => unknown;
}

const failingDownloads = (code: ErrorCode): LongFault => ({
  types: ["checkpoint-copy", "output-copy"],
  code,
  begin({ provider }) {
    provider.downloadError = new DekuperError(code, "The chunk did not arrive.");
    return () => Object.assign(provider, { downloadError: undefined });
  },
});

const withoutGas = (strike: (scene: Scene) => void): LongFault => ({
  types: ["stop"],
  code: "INSUFFICIENT_GAS",
  begin(scene) {
    const { chain, lease, provider } = scene;
    chain.withoutGas.add(lease.consumer);
    strike(scene);
    return () => [
      chain.withoutGas.delete(lease.consumer),
      Object.assign(provider, { state: "up", isUnreachable: false }),
    ];
  },
});

/** Faults that a supervisor cannot mend, and must therefore show. */
export const LONG_FAULTS: Readonly<Record<string, LongFault>> = {
  "no gas to stop a lost provider": withoutGas(({ provider }) => provider.lose()),
  "no gas for the user's stop": withoutGas(({ provider, user }) => {
    provider.isUnreachable = true;
    user.stop();
  }),
  "damaged chunks": failingDownloads("BLOB_CORRUPT"),
  "a used-up relay quota": failingDownloads("BLOB_QUOTA"),
  "a provider that only others reach": {
    types: ["provider-status"],
    code: "PEER_UNREACHABLE",
    begin({ provider }) {
      provider.isUnreachable = true;
      return () => Object.assign(provider, { isUnreachable: false });
    },
  },
  "a revoked provider": {
    types: ["trust"],
    code: "NODE_UNTRUSTED",
    begin: ({ trust, provider }) => trust.begin("revocation", provider),
  },
  "a blocked provider": {
    types: ["trust"],
    code: "NODE_UNTRUSTED",
    begin: ({ trust, provider }) => trust.begin("block", provider),
  },
  "an unreadable registry": {
    types: ["trust-check"],
    code: "ENDORSEMENTS_UNREADABLE",
    begin: ({ trust, provider }) => trust.begin("registry outage", provider),
  },
  "a long RPC outage": {
    types: ["chain"],
    code: "RPC_UNAVAILABLE",
    begin({ chain }) {
      chain.outageUntil = Number.POSITIVE_INFINITY;
      return () => Object.assign(chain, { outageUntil: 0 });
    },
  },
};
