import { once } from "node:events";
import { connect as connectTcp } from "node:net";
import type { Duplex } from "node:stream";
import { connect } from "node:tls";
import { z } from "zod";
import type { AgentCaller } from "./agent-request.ts";

/** The certificate and token needed to open a tunnel to an agent. */
export const tunnelCredentialsSchema = z.object({ certificate: z.base64(), token: z.string().min(1) });

/**
 * Connects to an agent over TLS at the pod's IP address, bypassing the API server. The certificate and token are first
 * fetched over the existing connection, `link`. Throws if the agent is unreachable.
 */
export async function openTunnel(
  link: AgentCaller,
  address: { readonly host: string; readonly port: number },
  signal: AbortSignal,
): Promise<Duplex> {
  const { certificate, token } = tunnelCredentialsSchema.parse(
    await link.ask({ method: "GET", path: "/keys" }, signal),
  );
  const socket = connectTcp({ ...address, noDelay: true });
  try {
    socket.write("POST /tunnel HTTP/1.1\r\nHost: agent\r\n\r\n");
    await once(socket, "data", { signal });
    // No CA signs the certificate, so it is pinned to the one that the agent reported.
    const secure = connect({ socket, rejectUnauthorized: false }).on("error", () => undefined);
    await once(secure, "secureConnect", { signal });
    if (secure.getPeerCertificate().raw.toString("base64") !== certificate)
      throw new Error("another program answers at the pod's address");
    // Node aborts the process if HTTP/2 takes over a socket during a write.
    await new Promise((resolve, reject) =>
      secure.write(token, (error) => (error ? reject(error) : resolve(0))),
    );
    return secure;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}
