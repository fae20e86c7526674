import dynamic from "next/dynamic";
import { definePage } from "../../features/shell/site-page.ts";

export default definePage({
  title: "My runs",
  Live: dynamic(async () => (await import("../../features/runs/runs-page.tsx")).RunsPage, { ssr: false }),
});
