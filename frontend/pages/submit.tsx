import dynamic from "next/dynamic";
import { definePage } from "../features/shell/site-page.ts";

export default definePage({
  title: "New run",
  Live: dynamic(async () => (await import("../features/submit/submit-page.tsx")).SubmitPage, { ssr: false }),
});
