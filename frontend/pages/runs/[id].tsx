import dynamic from "next/dynamic";
import { sitePage } from "../../features/shell/site-page.ts";

export default sitePage({
  title: "Run",
  Live: dynamic(async () => (await import("../../features/run/run-page.tsx")).RunPage, { ssr: false }),
});
