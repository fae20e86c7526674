import dynamic from "next/dynamic";
import { definePage } from "../features/shell/site-page.ts";

export default definePage({
  title: "Who has the GPUs",
  Live: dynamic(async () => (await import("../features/gpus/board-page.tsx")).BoardPage, { ssr: false }),
});
