import dynamic from "next/dynamic";
import { sitePage } from "../features/shell/site-page.ts";

export default sitePage({
  title: "New run",
  Live: dynamic(async () => (await import("../features/submit/submit-page.tsx")).SubmitPage, { ssr: false }),
});
