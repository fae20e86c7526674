import { createServer, type Server } from "node:net";
import { portOf } from "./address.ts";
import { type Lab, readSettings } from "./lab-folder.ts";

/**
 * Hands the connections at a lab's former ports to its server, so that whoever was away during a move learns the new address.
 * Another program may have such a port by now, which is no reason to stop the lab.
 */
export async function listenAtFormerPorts(
  { folder, url }: Lab,
  server: Server,
  listen: (server: Server, url: string) => Promise<void>,
  log?: (line: string) => void,
): Promise<Disposable> {
  const byPort = new Map(readSettings(folder)?.formerUrls?.map((former) => [portOf(former), former]));
  byPort.delete(portOf(url));
  const listeners = new DisposableStack();
  for (const former of byPort.values()) {
    const listener = createServer({ noDelay: true }, (socket) => server.emit("connection", socket));
    listener.maxConnections = server.maxConnections;
    listeners.defer(() => void listener.close());
    await listen(listener, former).catch(({ message }: Error) => log?.(`Not serving ${former}: ${message}`));
    listener.on("error", (error) => server.emit("error", error));
  }
  return listeners;
}
