import dynamic from "next/dynamic";
import { definePage } from "../features/shell/site-page.ts";

export default definePage({
  title: "Verify a result",
  Live: dynamic(async () => (await import("../features/verify/verify-page.tsx")).VerifyPage, {
    ssr: false,
  }),
});
