import dynamic from "next/dynamic";
import { definePage } from "../../features/shell/site-page.ts";

export default definePage({
  title: "Account",
  Live: dynamic(
    async () => (await import("../../features/explorer/public-account-page.tsx")).PublicAccountPage,
    { ssr: false },
  ),
});
