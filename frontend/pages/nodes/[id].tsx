import dynamic from "next/dynamic";
import { definePage } from "../../features/shell/site-page.ts";

export default definePage({
  title: "Node",
  Live: dynamic(async () => (await import("../../features/explorer/node-page.tsx")).NodePage, { ssr: false }),
});
