import { readdirSync } from "node:fs";
import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import type { NextConfig } from "next";
import { SECURITY_HEADERS } from "./features/shell/security.ts";

const headers = Object.entries(SECURITY_HEADERS).map(([key, value]) => ({ key, value }));

/** Each entry by subject, such as `@dekuper/client/internal/runs`. */
const entries = ["client/internal", "project", "tune"].flatMap((prefix) =>
  readdirSync(new URL(`../packages/${prefix.split("/")[0]}/src/entries`, import.meta.url)).map(
    (file) => `@dekuper/${prefix}/${basename(file, ".ts")}`,
  ),
);

const config: NextConfig = {
  reactStrictMode: true,
  poweredByHeader: false,
  // Types are a suite of their own (`tsc --project frontend`): a build for the demo need not wait for it.
  typescript: { ignoreBuildErrors: true },
  transpilePackages: ["@dekuper/protocol", "@dekuper/project", "@dekuper/client", "@dekuper/tune"],
  serverExternalPackages: ["@libp2p/webrtc"],
  turbopack: { root: fileURLToPath(new URL("..", import.meta.url)) },
  // The link of a first `npm start` waits for the build, so it leaves out what no browser gets.
  experimental: {
    optimizePackageImports: ["@dekuper/protocol", "@dekuper/project", "@dekuper/client", ...entries],
    turbopackSharedRuntime: false, // it needs an inline script
    turbopackSourceMaps: false,
    turbopackMinify: { server: false },
    turbopackFileSystemCacheForBuild: false,
  },
  // Static files have no `app/network.json/route.ts`.
  ...(process.env.DEKUPER_EXPORT === "true"
    ? { output: "export", pageExtensions: ["tsx"] }
    : { headers: async () => [{ source: "/:path*", headers }] }),
};

export default config;
