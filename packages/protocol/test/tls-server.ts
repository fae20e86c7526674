import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { scratchFolder } from "./scratch.ts";

/** Serves `listener` on loopback with a new self-signed certificate, until the test ends. */
export async function serveSelfSigned(t: TestContext, listener: RequestListener) {
  const cwd = scratchFolder();
  const request =
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=lab -keyout key -out cert -addext subjectAltName=IP:127.0.0.1,DNS:localhost";
  execFileSync("openssl", request.split(" "), { cwd, stdio: "pipe" });
  const [key, certificate = ""] = ["key", "cert"].map((name) => readFileSync(join(cwd, name), "utf8"));
  const server = createServer({ key, cert: certificate }, listener).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close().closeAllConnections());
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { server, lab: { url, certificate, founder: `0x${"1".repeat(40)}` as const } };
}
