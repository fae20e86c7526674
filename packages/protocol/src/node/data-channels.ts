interface PeerConnection {
  createDataChannel(
    label: string,
    options?: never,
  ): { close(): void; addEventListener(type: "close", listener: () => void): void };
  close(): void;
}

const mended = new WeakSet<PeerConnection>();

/**
 * Makes node-datachannel's `RTCPeerConnection` close its channels with itself. In 0.33, a channel that never opened stays in
 * memory, and keeps the process from ending.
 */
export function closeChannelsWithConnection({ prototype }: { readonly prototype: PeerConnection }): void {
  if (mended.has(prototype)) return;
  mended.add(prototype);
  const { createDataChannel, close } = prototype;
  const channels = new WeakMap<PeerConnection, Set<{ close(): void }>>();
  prototype.createDataChannel = function (label, options) {
    const channel = createDataChannel.call(this, label, options);
    const open = channels.get(this) ?? new Set();
    channels.set(this, open.add(channel));
    channel.addEventListener("close", () => open.delete(channel));
    return channel;
  };
  prototype.close = function () {
    for (const channel of channels.get(this) ?? []) channel.close();
    close.call(this);
  };
}
