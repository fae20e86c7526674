/** The subset of libp2p's raw connection, underneath the encryption, that this module uses. */
interface RawConnection {
  send(data: { subarray(): Uint8Array }): boolean;
}

interface Encrypter {
  secureInbound(connection: RawConnection, options?: never): Promise<unknown>;
  secureOutbound(connection: RawConnection, options?: never): Promise<unknown>;
}

/**
 * Wraps a connection encrypter so that each write reaches the transport as one buffer. Noise passes on lengths, ciphertext
 * and tags separately, and the WebSocket transport makes a message of each. A browser pays for every message, whatever its
 * size. The bytes on the connection stay the same.
 */
export function withWholeWrites<Components, Made extends Encrypter>(
  create: (components: Components) => Made,
): (components: Components) => Made {
  return (components) => {
    const encrypter = create(components);
    for (const method of ["secureInbound", "secureOutbound"] as const) {
      const secure = encrypter[method].bind(encrypter);
      encrypter[method] = (connection, options) => {
        const send = connection.send.bind(connection);
        connection.send = (data) => send(data.subarray());
        return secure(connection, options);
      };
    }
    return encrypter;
  };
}
