import dynamic from "next/dynamic";
import { definePage } from "../../features/shell/site-page.ts";

export default definePage({
  title: "Run",
  Live: dynamic(async () => (await import("../../features/run/run-page.tsx")).RunPage, { ssr: false }),
});
