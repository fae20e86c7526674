import { fileURLToPath } from "node:url";
import type { NextConfig } from "next";
import { SECURITY_HEADERS } from "./features/shell/security.ts";

const headers = Object.entries(SECURITY_HEADERS).map(([key, value]) => ({ key, value }));

const config: NextConfig = {
  reactStrictMode: true,
  poweredByHeader: false,
  // Types are a suite of their own (`tsc --project frontend`): a build for the demo need not wait for it.
  typescript: { ignoreBuildErrors: true },
  transpilePackages: ["@dekuper/protocol", "@dekuper/client"],
  serverExternalPackages: ["@libp2p/webrtc"],
  turbopack: { root: fileURLToPath(new URL("..", import.meta.url)) },
  // The link of a first `npm start` waits for the build, so it leaves out what no browser gets.
  experimental: {
    optimizePackageImports: ["@dekuper/protocol", "@dekuper/client", "@dekuper/client/internal"],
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
