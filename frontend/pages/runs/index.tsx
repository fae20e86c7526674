import dynamic from "next/dynamic";
import { sitePage } from "../../features/shell/site-page.ts";

export default sitePage({
  title: "My runs",
  Live: dynamic(async () => (await import("../../features/runs/runs-page.tsx")).RunsPage, { ssr: false }),
});
