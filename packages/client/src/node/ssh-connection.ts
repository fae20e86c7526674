import { once } from "node:events";
import { connect, type TLSSocket } from "node:tls";
import { type AnswerOf, DekuperError } from "@dekuper/protocol";

/** Time for the node's port to accept, in milliseconds. Behind a firewall, each ssh waits this long. */
const CONNECT_MS = 3_000;
/** Time for the pod to answer and start its sshd, in milliseconds. */
const GREET_MS = 15_000;
/** Silence after which the kernel asks whether the node is still there, in milliseconds. It also keeps a NAT's mapping. */
const KEEP_ALIVE_MS = 15_000;

/**
 * Connects to a worker's sshd through a node's part server, with TLS up to the pod. It returns once the sshd has spoken, so after
 * a failure the caller can still take another way.
 */
export async function connectSsh(
  host: string,
  { port, serverName, certificate, token }: AnswerOf<"ssh">,
  signal: AbortSignal,
): Promise<TLSSocket> {
  // No authority signs the certificate: it is compared instead.
  const socket = connect({
    host,
    port,
    servername: serverName,
    minVersion: "TLSv1.3",
    rejectUnauthorized: false,
  });
  socket.on("error", () => undefined); // whoever waits or reads gets it too
  const within = (ms: number) => ({ signal: AbortSignal.any([signal, AbortSignal.timeout(ms)]) });
  try {
    await once(socket, "connect", within(CONNECT_MS));
    socket.setNoDelay().setKeepAlive(true, KEEP_ALIVE_MS);
    await once(socket, "secureConnect", within(GREET_MS));
    if (socket.getPeerCertificate().raw.toString("base64") !== certificate)
      throw new DekuperError("PEER_UNREACHABLE", "Another program than the worker's agent answers.");
    socket.write(token);
    await once(socket, "readable", within(GREET_MS));
    if (socket.readableLength === 0) throw new DekuperError("PEER_UNREACHABLE", "The worker starts no sshd.");
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}
