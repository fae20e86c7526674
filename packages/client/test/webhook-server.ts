import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";

/** Starts a webhook on loopback. It answers with `statuses`, and then with 200. */
export async function startWebhook(t: { after(end: () => void): void }, ...statuses: number[]) {
  const got: Record<string, unknown>[] = [];
  const server = createServer(async (request, response) => {
    got.push((await json(request)) as Record<string, unknown>);
    response.writeHead(statuses.shift() ?? 200).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { got, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/secret` };
}
