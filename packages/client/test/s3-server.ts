import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { freePort } from "../../../devnet/market/src/ports.ts";
import { pythonPrograms } from "../../../scripts/python-programs.ts";

/** An S3 on this machine. */
export interface S3Server {
  /** Environment variables with a login that the server accepts. */
  readonly env: Readonly<Record<string, string>>;
  /** Sends a request with full rights. */
  readonly request: (path: string, init?: RequestInit) => Promise<Response>;
  close(): Promise<void>;
}

const headers = { Authorization: "AWS4-HMAC-SHA256 Credential=someone/20260101/us-east-1/s3/aws4_request" };
/** How long it may take to answer first, milliseconds. */
const START_MS = 120_000;

/** Installs moto once, and returns the folder of its programs. */
export const installS3 = () => pythonPrograms("moto", join(import.meta.dirname, "bucket.requirements.txt"));

/** Starts moto, which keeps buckets in its memory. */
export async function startS3(host = "127.0.0.1"): Promise<S3Server> {
  const program = join(installS3(), "moto_server");
  const port = await freePort();
  const endpoint = `http://${host}:${port}`;
  const server = spawn(program, ["--host", host, "--port", `${port}`], { stdio: "ignore" });
  const ended = once(server, "exit");
  const request = (path: string, init?: RequestInit) => fetch(`${endpoint}${path}`, { ...init, headers });
  for (const until = Date.now() + START_MS; ;) {
    const answer: unknown = await request("/").catch((error) => error);
    if (!(answer instanceof Error)) break;
    if (server.exitCode !== null || Date.now() > until)
      throw new Error(`moto does not answer at ${endpoint}; exit code ${server.exitCode}.`, {
        cause: answer,
      });
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  return {
    env: {
      AWS_ENDPOINT_URL: endpoint,
      AWS_ACCESS_KEY_ID: "someone",
      AWS_SECRET_ACCESS_KEY: "secret",
      AWS_EC2_METADATA_DISABLED: "true",
      HOME: "/nonexistent",
    },
    request,
    close: async () => {
      server.kill();
      await ended;
    },
  };
}
