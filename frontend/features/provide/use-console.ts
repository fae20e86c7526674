import { type OwnerConsole, openOwnerConsole, type PeerConnections } from "@dekuper/client/internal/peers";
import type { OwnerCommand } from "@dekuper/protocol";
import { skipToken, useQuery, useQueryClient } from "@tanstack/react-query";
import type { Address } from "viem";
import { useNow } from "../../ui/use-now.ts";
import { useMarket } from "../market/market-provider.tsx";
import { usePolledQuery } from "../market/market-queries.ts";
import { useAction } from "../market/use-action.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { usePeerConnections } from "../peers/links-provider.tsx";
import { useWallet } from "../wallet/use-wallet.ts";

const STATUS_KEY = "owner status";

/** How the code of an ordinary key begins if it delegates to a contract (EIP-7702). */
const DELEGATION_PREFIX = "0xef0100";

/** A session is bound to the tab's peer key. So it outlasts navigation, but there is no point in storing it. */
const sessions = new WeakMap<PeerConnections, { readonly owner: Address; readonly access: OwnerConsole }>();

/** Returns the owner's access to the daemons while it is valid, and the action that asks the wallet for it. */
export function useConsole(owner: Address, nodes: readonly Address[]) {
  const links = usePeerConnections();
  const wallet = useWallet();
  const { deployment } = useNetwork();
  const opening = useAction(async ({ isMultisig }: { isMultisig: boolean }) => {
    const access = await openOwnerConsole({
      links,
      deployment,
      nodes,
      isMultisig,
      sign: async (typedData) => (await wallet.open()).signTypedData(typedData),
    });
    sessions.set(links, { owner, access });
  });
  return { access: useConsoleAccess(owner), opening };
}

/** Returns the access that the connected owner has signed for, until it expires. */
export function useConsoleAccess(owner: Address | undefined): OwnerConsole | undefined {
  const session = sessions.get(usePeerConnections());
  const { address } = useWallet();
  const now = useNow();
  const isValid = session && session.owner === owner && address === owner && now < session.access.expiry;
  return isValid ? session.access : undefined;
}

/** Tells whether an owner is a deployed contract, and so may be a multisig. */
export function useIsContractWallet(address: Address): boolean {
  const { publicClient } = useMarket();
  const { data = false } = useQuery({
    queryKey: ["is contract wallet", address],
    queryFn: async () => {
      const code = await publicClient.getCode({ address });
      return code !== undefined && !code.startsWith(DELEGATION_PREFIX);
    },
  });
  return data;
}

/** Polls a daemon's status. Once the daemon fails to answer, there is only the error. */
export function useOwnerStatus(access: OwnerConsole | undefined, node: Address) {
  const { data, error } = usePolledQuery(
    [STATUS_KEY, node, access?.expiry],
    access ? ({ signal }) => access.status(node, signal) : skipToken,
    2_000,
    10_000,
  );
  return { status: error === null ? data : undefined, error: access ? error : null };
}

/** Returns an action that has the owner sign a command, sends it, and reads the new status. */
export function useOwnerCommand(access: OwnerConsole, node: Address, onDone?: () => void) {
  const queries = useQueryClient();
  return useAction(async (command: OwnerCommand) => {
    await access.send(node, command);
    await queries.invalidateQueries({ queryKey: [STATUS_KEY, node] });
  }, onDone);
}
