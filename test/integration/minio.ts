import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { until } from "../kit/until.ts";
import { installMinio } from "../provider/programs.ts";

/** Starts MinIO with the bucket `mine`. Unlike moto, it checks signatures and their expiry. */
export async function startMinio(folder: string, host: string) {
  const [user, password, address] = ["someone", "a secret of theirs", `${host}:9000`];
  await mkdir(join(folder, "mine"), { recursive: true });
  const server = spawn(
    join(await installMinio(), "minio"),
    ["server", "--quiet", "--address", address, folder],
    {
      env: {
        HOME: `${folder}.home`,
        MINIO_ROOT_USER: user,
        MINIO_ROOT_PASSWORD: password,
        MINIO_BROWSER: "off",
        MINIO_UPDATE: "off",
      },
      stdio: "ignore",
    },
  );
  const ended = once(server, "exit");
  await until(
    "MinIO",
    async () => (await fetch(`http://${address}/minio/health/cluster`).catch(() => undefined))?.ok,
  );
  return {
    env: { AWS_ENDPOINT_URL: `http://${address}`, AWS_ACCESS_KEY_ID: user, AWS_SECRET_ACCESS_KEY: password },
    close: async () => {
      server.kill();
      await ended;
    },
  };
}
