interface PeerConnection {
  createDataChannel(
    label: string,
    options?: never,
  ): { close(): void; addEventListener(type: "close", listener: () => void): void };
  close(): void;
}

const patchedPrototypes = new WeakSet<PeerConnection>();
let referenceCount = 0;

/**
 * Patches node-datachannel, takes a reference to it, and returns a function that releases the reference. The last release
 * cleans up the library, because a channel that closes together with its connection can prevent the process from exiting.
 */
export function holdDataChannels(
  { cleanup }: { cleanup(): void },
  { RTCPeerConnection }: { readonly RTCPeerConnection: { readonly prototype: PeerConnection } },
): () => void {
  closeChannelsWithConnection(RTCPeerConnection.prototype);
  referenceCount++;
  return () => {
    try {
      if (--referenceCount === 0) cleanup();
    } catch {
      // The library's threads did not exit in time. That is harmless, because they hold no resources.
    }
  };
}

/** Works around node-datachannel 0.33, where a channel that never opened outlives its connection. */
function closeChannelsWithConnection(prototype: PeerConnection): void {
  if (patchedPrototypes.has(prototype)) return;
  patchedPrototypes.add(prototype);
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
