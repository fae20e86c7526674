import dynamic from "next/dynamic";
import { definePage } from "../../features/shell/site-page.ts";

export default definePage({
  title: "Task",
  Live: dynamic(async () => (await import("../../features/explorer/task-page.tsx")).TaskPage, { ssr: false }),
});
