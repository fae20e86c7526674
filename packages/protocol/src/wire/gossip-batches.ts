/** This many of the largest heartbeats fit the limits of a reader: 64 messages and 64 KiB. */
const MAX_MESSAGES_PER_RPC = 32;

interface Rpc {
  readonly subscriptions: unknown[];
  readonly messages: unknown[];
}

/** Members of gossipsub 17.1 that its public type lacks. */
interface Router {
  handleIHave?(peer: string, ihave: unknown): { readonly messageIDs: Uint8Array[] }[];
  sendRpc?(peer: string, rpc: Rpc): boolean;
}

/**
 * gossipsub sends all messages that a peer has missed in one RPC. A reader that gets too large an RPC closes the stream and
 * forgets the sender's topics, although the connection stays open. So this peer splits its answers, and asks for only a few
 * messages at a time, so that no peer needs a larger answer.
 */
export function limitGossipBatches(router: Router): void {
  const [handleIHave, sendRpc] = [router.handleIHave?.bind(router), router.sendRpc?.bind(router)];
  if (handleIHave === undefined || sendRpc === undefined) return;
  router.handleIHave = (peer, ihave) =>
    handleIHave(peer, ihave).map(({ messageIDs }) => ({
      messageIDs: messageIDs.slice(0, MAX_MESSAGES_PER_RPC),
    }));
  router.sendRpc = (peer, rpc) => {
    const messages = [...rpc.messages];
    while (messages.length > MAX_MESSAGES_PER_RPC)
      sendRpc(peer, { subscriptions: [], messages: messages.splice(0, MAX_MESSAGES_PER_RPC) });
    return sendRpc(peer, { ...rpc, messages });
  };
}
