import type { OnReadOpts, Socket } from "node:net";
import type { Writable } from "node:stream";
import { type AnswerOf, DekuperError } from "@dekuper/protocol";
import { tunnelTo } from "@dekuper/protocol/tunnel";
import { BatchedPipe } from "./batched-pipe.ts";
import { connectTls } from "./connect-tls.ts";

/** Time limit for connecting to the node, in milliseconds. If a firewall blocks the port, every SSH session waits this long. */
const CONNECT_TIMEOUT_MS = 3_000;
/** Time for the pod to answer and start its sshd, in milliseconds. */
const HANDSHAKE_TIMEOUT_MS = 15_000;
/** Idle time before TCP keepalive probes start, in milliseconds. The probes also keep NAT mappings alive. */
const KEEP_ALIVE_MS = 15_000;

/** The streams of an SSH client. */
export interface SshStreams {
  /** Opens the socket or pipe that carries the SSH client's outgoing bytes. */
  readonly input: (options: { readonly onread: OnReadOpts }) => Socket;
  readonly output: Writable;
}

/**
 * Connects an SSH client to a worker's sshd through the node's chunk server, with TLS all the way to the pod. Resolves
 * once sshd has sent its first bytes. If it throws, neither stream has been used, so the caller can try another route.
 * Detecting a premature `ended` is left to the SSH client.
 */
export async function connectSsh(
  host: string,
  { port, serverName, certificate, token }: AnswerOf<"ssh">,
  streams: SshStreams,
  signal: AbortSignal,
): Promise<{ readonly ended: Promise<void> }> {
  signal.throwIfAborted();
  const tunnel = await tunnelTo(
    { host, port },
    AbortSignal.any([signal, AbortSignal.timeout(CONNECT_TIMEOUT_MS)]),
  );
  const down: BatchedPipe = new BatchedPipe(() => socket, streams.output);
  const spoken = Promise.withResolvers<boolean>();
  let isTrusted = false;
  const onread: OnReadOpts = {
    buffer: down.onread.buffer,
    callback: (length, bytes) => {
      spoken.resolve(isTrusted);
      return isTrusted && down.onread.callback(length, bytes);
    },
  };
  // No certificate authority signs the certificate, so it is compared with the expected one below.
  const options = {
    servername: serverName,
    minVersion: "TLSv1.3",
    rejectUnauthorized: false,
    onread,
  } as const;
  const socket = connectTls({ host, port, ...options }, tunnel).on("error", () => undefined);
  const close = () => void socket.destroy();
  const closed = new Promise<void>((resolve) => socket.once("close", () => resolve()));
  signal.addEventListener("abort", close, { once: true });
  void closed.then(() => signal.removeEventListener("abort", close));
  let timer = setTimeout(close, CONNECT_TIMEOUT_MS);
  const onConnected = () => {
    socket.setNoDelay().setKeepAlive(true, KEEP_ALIVE_MS);
    clearTimeout(timer);
    timer = setTimeout(close, HANDSHAKE_TIMEOUT_MS);
  };
  if (tunnel === undefined) socket.once("connect", onConnected);
  else onConnected();
  let problem = "The node's port leads to no worker.";
  socket.once("secureConnect", () => {
    isTrusted = socket.getPeerCertificate().raw?.toString("base64") === certificate;
    problem = isTrusted ? "The worker starts no sshd." : "Another program than the worker's agent answers.";
    if (isTrusted) socket.write(token);
    else close();
  });
  const hasSpoken = await Promise.race([spoken.promise, closed]);
  clearTimeout(timer);
  if (!hasSpoken) {
    close();
    throw new DekuperError("PEER_UNREACHABLE", problem);
  }
  const up: BatchedPipe = new BatchedPipe(() => input, socket);
  const input = streams.input({ onread: up.onread }).on("error", close);
  input.resume().once("end", () => {
    up.flush();
    socket.end();
  });
  return {
    ended: closed.then(() => {
      down.flush();
      input.destroy();
    }),
  };
}
