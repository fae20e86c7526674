import dynamic from "next/dynamic";
import { definePage } from "../features/shell/site-page.ts";

export default definePage({
  title: "Balance",
  Live: dynamic(async () => (await import("../features/account/account-page.tsx")).AccountPage, {
    ssr: false,
  }),
});
