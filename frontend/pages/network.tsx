import dynamic from "next/dynamic";
import { definePage } from "../features/shell/site-page.ts";

export default definePage({
  title: "Network",
  Live: dynamic(async () => (await import("../features/explorer/network-page.tsx")).NetworkPage, {
    ssr: false,
  }),
});
