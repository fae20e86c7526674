import { once } from "node:events";
import { connect as connectTcp } from "node:net";
import type { Duplex } from "node:stream";
import { connect } from "node:tls";
import { z } from "zod";
import type { AgentCaller } from "./agent-request.ts";

/** What opens an agent's tunnel. */
export const keysSchema = z.object({ certificate: z.base64(), token: z.string().min(1) });

/**
 * Connects to an agent's socket with TLS at the pod's address, which spares the API server. The agent names its
 * certificate and a token over `link`. Throws if it cannot be reached, or is too old.
 */
export async function openTunnel(
  link: AgentCaller,
  address: { readonly host: string; readonly port: number },
  signal: AbortSignal,
): Promise<Duplex> {
  const { certificate, token } = keysSchema.parse(await link.ask({ method: "GET", path: "/keys" }, signal));
  const socket = connectTcp({ ...address, noDelay: true });
  try {
    socket.write("POST /tunnel HTTP/1.1\r\nHost: agent\r\n\r\n");
    await once(socket, "data", { signal });
    // No authority signs the certificate: it is compared instead.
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
